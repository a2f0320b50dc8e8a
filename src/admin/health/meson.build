admin_sources += files('backup_health.cc', 'bucket_health.cc', 'clock_health.cc', 'diagnosis.cc', 'health_report.cc',
  'key_health.cc', 'loss_health.cc', 'manager_health.cc', 'parity_health.cc', 'rebuilds.cc', 'replica_health.cc',
  'replication.cc', 'trash_summary.cc')
