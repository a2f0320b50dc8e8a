tfs_sources += files('pack.cc', 'unpack.cc')
