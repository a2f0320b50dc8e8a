tfs_sources += files('rebalance.cc')
