tfs_sources += files('clone.cc', 'rm.cc', 'schedule.cc', 'snapshot.cc')
