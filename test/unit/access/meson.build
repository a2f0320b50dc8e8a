test('access',
  executable('test_access', 'test_permissions.cc',
    include_directories: include_directories('../..'),
    dependencies: [mds_core_dep, catch2], override_options: separate_test_options),
  suite: ['unit', 'memory'])
