tfs_sources += files('auth.cc', 'auth_survey.cc', 'key.cc', 'key_authority.cc', 'key_issue.cc', 'key_options.cc',
  'key_values.cc')
