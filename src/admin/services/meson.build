admin_sources += files('activity_client.cc', 'auth_survey.cc', 'bucket_client.cc', 'changelog_client.cc', 'config_client.cc', 'drain_client.cc',
  'key_client.cc', 'manager_client.cc', 'ost_admin_client.cc', 'quota_client.cc', 'quota_owner.cc', 'server_stats.cc',
  'tier_client.cc', 'upgrade_client.cc')
