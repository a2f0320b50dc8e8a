test('oss',
  executable('test_oss', 'test_control.cc', 'test_damage_at_rest.cc', 'test_data_worker.cc', 'test_failing_disk.cc',
    'test_frame_reader.cc', 'test_in_place.cc', 'test_leftovers.cc', 'test_object_index.cc', 'test_object_store.cc',
    'test_power_cut.cc', 'test_range_lock.cc', 'test_store_at_random.cc', 'test_connections.cc', 'test_session_checks.cc',
    'test_identity.cc', 'test_lost_objects.cc', 'test_scrubber.cc', 'test_addresses.cc', 'test_space_gauge.cc',
    'test_key_access.cc', 'test_key_connections.cc', 'test_clones.cc', 'test_mark_log.cc', 'test_write_costs.cc',
    include_directories: include_directories('../..'),
    dependencies: [recorded_disk, oss_control, oss_core, catch2], override_options: busy_test_options),
  suite: ['unit', 'memory', 'threads', 'epoll', 'xfs'], timeout: 300)
