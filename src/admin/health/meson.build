admin_sources += files('backup_health.cc', 'clock_health.cc', 'diagnosis.cc', 'health_report.cc', 'replication.cc')
