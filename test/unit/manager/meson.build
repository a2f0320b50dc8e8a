test('manager',
  executable('test_manager', 'test_balancer.cc', 'test_ost_limits.cc', '../../../src/mds/maintenance/manager/job_record.cc',
    include_directories: include_directories('../..'),
    dependencies: [manager_planning_dep, catch2], override_options: test_options),
  suite: ['unit', 'memory'])
