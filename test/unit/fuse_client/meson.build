configure_file(input: '../../../man/mount.trainfs.8', output: 'mount.trainfs.8', command: ['cp', '@INPUT@', '@OUTPUT@'])
test('fuse_client',
  executable('test_fuse_client',
    'test_block_pool.cc', 'test_mount_options.cc', 'test_second_tries.cc', 'test_told_directories.cc',
    'test_name_leases.cc', 'test_page_invalidator.cc', 'test_move_jobs.cc', 'test_relay.cc',
    'test_restart_records.cc', 'test_option_table.cc', 'test_threads.cc', 'test_stream_rule.cc',
    'test_trash_access.cc',
    include_directories: include_directories('../..'), dependencies: [fuse_support_dep, catch2],
    override_options: test_options),
  suite: ['unit', 'memory', 'threads'], timeout: 120)
