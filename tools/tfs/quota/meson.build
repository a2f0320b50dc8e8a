tfs_sources += files('project.cc', 'project_options.cc', 'quota.cc', 'quota_format.cc', 'setquota.cc',
  'setquota_options.cc')
