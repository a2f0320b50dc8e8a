admin_sources += files('rebalance_format.cc', 'top_rows.cc')
