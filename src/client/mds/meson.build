client_core_sources += files('held_leases.cc', 'mds_call.cc', 'mds_client.cc', 'mds_mutation.cc', 'mds_session.cc',
  'mds_sessions.cc', 'mds_slots.cc', 'mds_thread.cc', 'mds_wire.cc', 'striped_directories.cc',
  'mds_batches.cc', 'mds_lock_call.cc', 'mdt_router.cc', 'snapshot_pin.cc')
subdir('session')
