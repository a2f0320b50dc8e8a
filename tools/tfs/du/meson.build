tfs_per_file_sources += files('du.cc', 'tree_usage.cc')
