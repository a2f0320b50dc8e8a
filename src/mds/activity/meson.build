mds_activity_sources = files('activity_table.cc', 'limit_shares.cc')
