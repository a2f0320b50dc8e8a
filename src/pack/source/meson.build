engine_sources += files('compare.cc', 'listing.cc', 'naming.cc', 'patterns.cc', 'row_reader.cc', 'warnings.cc')
