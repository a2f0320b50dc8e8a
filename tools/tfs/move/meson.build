tfs_sources += files('file_plan.cc', 'file_set.cc', 'migrate_data.cc', 'migrate_options.cc', 'migration.cc', 'migration_report.cc',
  'mirror.cc', 'replica_checks.cc', 'space_need.cc', 'target_layout.cc')
