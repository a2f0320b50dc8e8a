tfs_sources += files('backup.cc', 'backup_mounts.cc', 'backup_options.cc', 'checkpoint_choice.cc', 'recover.cc',
  'restore_verbs.cc', 'stored_backups.cc')
