client_data_sources += files('address_resolver.cc', 'borrowed_object.cc', 'borrowed_objects.cc', 'data_client.cc',
  'data_request.cc', 'data_worker.cc', 'oss_channel.cc', 'oss_channels.cc', 'oss_connection.cc', 'oss_grants.cc',
  'oss_keys.cc', 'oss_link_use.cc', 'oss_receiving.cc', 'oss_replicas.cc', 'oss_sending.cc', 'ost_health.cc',
  'replica_table.cc', 'reply_buffer.cc', 'request_router.cc')
