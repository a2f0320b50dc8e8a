admin_sources += files('clock_health.cc', 'diagnosis.cc', 'health_report.cc', 'replication.cc')
