calling_engine_sources += files('backup_image.cc', 'change_feed.cc', 'change_hints.cc', 'class_rules.cc', 'class_scan.cc',
  'file_backup.cc', 'released_clone.cc', 'source_tree.cc', 'state_store.cc', 'time_shift.cc')
