calling_engine_sources += files('backup_run.cc', 'checkpoint.cc', 'destination_notes.cc', 'local_repository.cc',
  'repository.cc', 'restic.cc', 'restic_process.cc', 'saved_quotas.cc', 'upkeep.cc')
subdir('plan')
subdir('capture')
subdir('restore')
