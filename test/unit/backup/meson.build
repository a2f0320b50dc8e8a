test('backup',
  executable('test_backup', 'test_adoption.cc', 'test_expiry.cc',
    'test_formats.cc', 'test_policy.cc', 'test_restore_plan.cc', 'test_schedules.cc',
    include_directories: include_directories('../..'),
    dependencies: [backup_plan, mds_core_dep, catch2],
    override_options: test_options),
  suite: ['unit', 'memory'])
