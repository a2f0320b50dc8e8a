tfs_sources += files('cluster_cache.cc', 'sources.cc')
