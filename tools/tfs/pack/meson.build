tfs_sources += files('pack.cc')
