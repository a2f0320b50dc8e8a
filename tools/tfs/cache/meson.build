tfs_sources += files('cache.cc', 'cache_job.cc', 'cache_status.cc')
