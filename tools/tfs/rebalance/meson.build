tfs_sources += files('manager_client.cc', 'rebalance.cc', 'rebalance_format.cc')
