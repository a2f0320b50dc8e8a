calling_engine_sources += files('backup_restore.cc', 'backup_run.cc', 'checkpoint.cc', 'file_backup.cc', 'repository.cc')
