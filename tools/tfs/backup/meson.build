tfs_sources += files('backup.cc', 'backup_options.cc', 'recover.cc')
