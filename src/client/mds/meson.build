client_core_sources += files('given_up_changes.cc', 'held_leases.cc', 'map_receiver.cc', 'mds_call.cc', 'mds_client.cc',
  'mds_grants.cc', 'mds_lock_call.cc', 'mds_mutation.cc', 'mds_releases.cc', 'mds_servers.cc', 'mds_session.cc',
  'mds_sessions.cc', 'mds_slots.cc', 'mds_wire.cc', 'striped_directories.cc')
