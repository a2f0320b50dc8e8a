tfs_sources += files('project.cc', 'project_options.cc', 'quota.cc', 'quota_client.cc', 'quota_format.cc',
  'quota_owner.cc', 'setquota.cc', 'setquota_options.cc')
