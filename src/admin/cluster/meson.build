admin_sources += files('chains.cc', 'cluster.cc', 'cluster_cache.cc', 'config_client.cc', 'drain_client.cc',
  'file_systems.cc', 'key_choice.cc', 'mds_connection.cc', 'ost_admin_client.cc', 'relay_client.cc',
  'replicas_client.cc', 'source_identity.cc', 'survey.cc')
