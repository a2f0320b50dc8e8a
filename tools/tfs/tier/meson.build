tfs_sources += files('heat_get.cc', 'tier.cc', 'tier_pins.cc', 'tier_reports.cc')
