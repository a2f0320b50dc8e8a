client_core_sources += files('epoch_ahead.cc', 'epoch_tracker.cc', 'file_order.cc', 'name_census.cc', 'names_ahead.cc', 'open_ahead.cc',
  'import_ahead.cc', 'listing_page.cc', 'read_ahead.cc', 'read_pattern.cc', 'read_window.cc', 'small_buffers.cc',
  'small_files.cc', 'walk_ahead.cc', 'entry_prefetch_rule.cc')
