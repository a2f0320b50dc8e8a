test('monitoring',
  executable('test_monitoring', 'test_activity_table.cc', 'test_alerts.cc', 'test_callers.cc', 'test_doctor.cc',
    'test_limits.cc', 'test_reports.cc', 'test_clocks.cc',
    include_directories: include_directories('../..'),
    dependencies: [manager_monitor_dep, tfs_dep, fuse_support_dep, mds_server_dep, catch2],
    override_options: test_options),
  suite: ['unit', 'memory', 'threads'])
