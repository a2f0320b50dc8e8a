manager_tiering_sources = files('parity_policy.cc', 'tiering_policy.cc')
