calling_engine_sources += files('entries.cc', 'snapshot_directory.cc', 'snapshots.cc', 'tree_clone.cc', 'tree_compare.cc')
