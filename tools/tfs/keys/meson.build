tfs_sources += files('auth.cc', 'key.cc', 'key_authority.cc', 'key_issue.cc', 'key_options.cc',
  'key_values.cc')
