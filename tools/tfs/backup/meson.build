tfs_sources += files('backup.cc', 'backup_options.cc', 'backup_restore.cc', 'backup_run.cc', 'checkpoint.cc',
  'file_backup.cc', 'recover.cc', 'repository.cc')
