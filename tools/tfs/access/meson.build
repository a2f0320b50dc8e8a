tfs_sources += files('cluster_cache.cc', 'command_line.cc', 'sources.cc')
