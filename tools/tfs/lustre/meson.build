tfs_sources += files('data_version.cc', 'getname.cc')
