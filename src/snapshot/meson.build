calling_engine_sources += files('entries.cc', 'entry_clone.cc', 'mds_walk.cc', 'snapshot_directory.cc', 'snapshots.cc',
  'tree_clone.cc', 'tree_compare.cc', 'tree_remove.cc', 'tree_restore.cc')
calling_engine_sources += files('mount_point.cc', 'private_mount.cc', 'refusals.cc', 'schedule_run.cc',
  'scheduled_snapshots.cc', 'work_directory.cc')
