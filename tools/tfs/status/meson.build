tfs_sources += files('backup_health.cc', 'check.cc', 'clock_health.cc', 'df.cc', 'df_format.cc', 'diagnosis.cc',
  'features.cc', 'health.cc', 'health_report.cc', 'key_health.cc', 'replication.cc', 'server_stats.cc', 'stats.cc',
  'stats_format.cc', 'stats_text.cc', 'targets.cc')
