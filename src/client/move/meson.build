client_core_sources += files('block_search.cc', 'encoding_failures.cc', 'encoding_plan.cc', 'encoding_source.cc',
  'file_copy.cc', 'file_encoder.cc', 'fragment_check.cc', 'move_records.cc', 'mover.cc', 'unsharer.cc')
