tfs_sources += files('index_command.cc', 'pack.cc', 'source_options.cc')
