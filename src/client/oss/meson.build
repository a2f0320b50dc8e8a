client_data_sources += files('borrowed_object.cc', 'borrowed_objects.cc', 'chain_demand.cc', 'clone_run.cc', 'data_client.cc', 'data_request.cc',
  'data_worker.cc', 'group_routes.cc', 'ost_health.cc', 'port_choice.cc', 'replica_table.cc', 'reply_buffer.cc', 'request_router.cc')
subdir('connection')
subdir('parity')
