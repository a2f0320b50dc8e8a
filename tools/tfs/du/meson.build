tfs_per_file_sources += files('du.cc', 'parity_usage.cc', 'tree_usage.cc')
