test_tfs = executable('test_tfs', 'test_tfs_options.cc', 'test_tfs_format.cc', 'test_tfs_cluster.cc',
  'test_tfs_find.cc', 'test_tfs_mount.cc', 'test_tfs_stats.cc', 'test_tfs_quota.cc', 'test_tfs_health.cc',
  'test_tfs_chains.cc', 'test_tfs_migrate.cc', 'test_tfs_lustre.cc', 'test_tfs_command_line.cc', 'test_tfs_recover.cc',
  'test_tfs_bucket_health.cc', 'test_tfs_key_health.cc', 'test_tfs_trash.cc', 'test_tfs_parity.cc',
  'test_tfs_parity_health.cc',
  include_directories: include_directories('../..'), dependencies: [tfs_dep, catch2], override_options: test_options)
test('tfs', test_tfs, suite: ['unit', 'plain'])
test('tfs_bench',
  executable('test_tfs_bench', 'test_tfs_bench.cc', dependencies: [tfs_dep, catch2], override_options: test_options),
  suite: ['unit', 'plain'])
