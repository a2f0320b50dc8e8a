test('base',
  executable('test_base', 'test_bulk.cc', 'test_codec.cc', 'test_config.cc',
    'test_exception_words.cc', 'test_lmdb_file.cc', 'test_object_id.cc', 'test_ring.cc', 'test_spinner.cc', 'test_target.cc', 'test_timer.cc',
    'test_ring_operations.cc',
    'test_name_resolver.cc', 'test_values.cc', 'test_escape.cc', 'test_disk_judge.cc', 'test_small_file.cc',
    'test_usable_cpus.cc', 'test_map_size.cc', 'test_stable_sort.cc', 'test_task.cc',
    include_directories: include_directories('../..'), dependencies: [base, rpc, oss_core, catch2],
    override_options: test_options),
  suite: ['unit', 'memory', 'threads'])
