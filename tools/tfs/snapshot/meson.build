tfs_sources += files('clone.cc', 'snapshot.cc')
