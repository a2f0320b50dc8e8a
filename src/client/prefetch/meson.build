client_core_sources += files('epoch_ahead.cc', 'epoch_tracker.cc', 'file_order.cc', 'names_ahead.cc', 'open_ahead.cc',
  'read_ahead.cc', 'read_pattern.cc')
client_core_sources += files('import_ahead.cc', 'small_file_cache.cc')
