calling_engine_sources += files('backup_choice.cc', 'backup_proof.cc', 'backup_restore.cc', 'released_restore.cc',
  'restored_settings.cc', 'staged_backup.cc')
