client_core_sources += files('mds_batches.cc', 'mds_lock_call.cc', 'mdt_router.cc')
