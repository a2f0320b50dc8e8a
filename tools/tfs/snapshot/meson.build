tfs_sources += files('clone.cc', 'rm.cc', 'snapshot.cc')
