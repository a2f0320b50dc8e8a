engine_sources += files('bucket_tasks.cc', 'layout_xattr.cc', 'mount_job.cc', 'tree_walk.cc')
calling_engine_sources += files('file_origin.cc')
