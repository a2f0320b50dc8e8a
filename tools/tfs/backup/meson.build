tfs_sources += files('backup.cc', 'backup_mounts.cc', 'backup_options.cc', 'bucket_notes.cc', 'checkpoint_choice.cc',
  'recover.cc', 'restore_verbs.cc', 'stored_backups.cc')
