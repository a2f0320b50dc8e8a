tfs_sources += files('cluster_cache.cc', 'manager_warning.cc', 'sources.cc', 'unmounted.cc')
