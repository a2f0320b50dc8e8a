client_core_sources += files('call_runner.cc', 'lifeline.cc', 'map_feed.cc', 'map_receiver.cc',
  'mds_callback.cc', 'mds_servers.cc', 'session_renewal.cc')
