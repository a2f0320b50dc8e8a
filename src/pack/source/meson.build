engine_sources += files('compare.cc', 'naming.cc', 'row_reader.cc', 'warnings.cc')
