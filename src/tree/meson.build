engine_sources += files('layout_xattr.cc', 'mount_job.cc', 'tree_walk.cc')
