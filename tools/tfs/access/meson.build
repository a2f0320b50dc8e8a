tfs_sources += files('cluster_cache.cc', 'manager_warning.cc', 'parity_groups.cc', 'sources.cc', 'unmounted.cc')
