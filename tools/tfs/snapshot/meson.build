tfs_sources += files('clone.cc', 'entries.cc', 'snapshot.cc', 'snapshot_directory.cc', 'tree_clone.cc',
  'tree_compare.cc')
