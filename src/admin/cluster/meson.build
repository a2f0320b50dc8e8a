admin_sources += files('call_leader.cc', 'chains.cc', 'cluster.cc', 'file_systems.cc', 'groups.cc', 'key_choice.cc',
  'mds_connection.cc', 'mount_attributes.cc', 'mounts.cc', 'relay_client.cc', 'replicas_client.cc',
  'source_identity.cc', 'survey.cc')
