# What several MDTs have, without their servers.
test('mds_mends',
  executable('test_mends', 'mend_test.cc', dependencies: [mds_server_dep, mem_store_dep, catch2],
    override_options: separate_test_options),
  suite: ['unit', 'memory'], timeout: 120)
# On one event loop.
test('mds_server',
  executable('test_mds_server', 'caches_test.cc', 'changelog_test.cc', 'connections_test.cc',
    'locks_test.cc', 'object_check_test.cc', 'ost_test.cc', 'quota_exchange_test.cc', 'requests_test.cc', 'restart_test.cc',
    'sessions_test.cc', 'several_mdts_test.cc', 'truncation_test.cc', 'feature_levels_test.cc',
    'admission_test.cc',
    'contention_test.cc',
    'status_test.cc',
    'crowd_test.cc',
    'parallel_check_test.cc',
    'copies_test.cc',
    'chain_service_test.cc', 'overload_test.cc',
    'async_dirops_test.cc',
    'queued_renames_test.cc',
    'write_behind_test.cc',
    'leadership_test.cc', 'raft_sender_test.cc', 'operation_wire_test.cc',
    'access_reports_test.cc', 'held_trees_test.cc', 'idle_sessions_test.cc',
    'fixture.cc',
    dependencies: [mds_server_dep, mem_store_dep, reserved_port, catch2],
    override_options: test_options),
  suite: ['unit', 'memory'], timeout: 120)
# With the thread that writes the log, and the one that makes checkpoints.
test('mds_log',
  executable('test_mds_log', 'consensus_test.cc', 'disk_recorder_test.cc', 'journal_test.cc',
    'power_cut_test.cc', 'readers_test.cc', 'replica_test.cc', 'replicas_test.cc', 'retained_log_test.cc', 'fixture.cc',
    dependencies: [mds_server_dep, mem_store_dep, recorded_disk, reserved_port, catch2],
    override_options: test_options),
  suite: ['unit', 'memory', 'threads', 'xfs'], timeout: 120)
test('mds_identity',
  executable('test_mds_identity', 'identity_test.cc',
    dependencies: [mds_server_dep, mem_store_dep, catch2], override_options: separate_test_options),
  suite: ['unit', 'memory'], timeout: 120)
test('mds_releasable_scan',
  executable('test_releasable_scan', 'releasable_scan_test.cc',
    dependencies: [mds_server_dep, mem_store_dep, catch2], override_options: separate_test_options),
  suite: ['unit', 'memory'], timeout: 120)
