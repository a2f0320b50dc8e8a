client_core_sources += files('file_copy.cc', 'move_records.cc', 'mover.cc', 'unsharer.cc')
