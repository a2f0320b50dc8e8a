tfs_sources += files('application_checks.cc', 'bundle.cc', 'doctor.cc', 'examination.cc', 'host_load.cc',
  'hot_files.cc', 'observation.cc', 'parity_checks.cc', 'resource_checks.cc', 'setup_checks.cc')
