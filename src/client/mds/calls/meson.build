client_core_sources += files('mds_grants.cc', 'mds_lock_call.cc', 'mds_releases.cc', 'mdt_router.cc')
