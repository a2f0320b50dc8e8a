client_core_sources += files('given_up_changes.cc', 'map_receiver.cc', 'mds_servers.cc')
