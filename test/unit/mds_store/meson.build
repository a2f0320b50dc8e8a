test('mds_store',
  executable('test_mds_store', 'big_directory_test.cc', 'buffered_store_test.cc', 'long_snapshot_test.cc',
    'in_memory_test.cc', 'page_sums_test.cc', 'store_test.cc',
    dependencies: [mem_store_dep, catch2], override_options: test_options),
  suite: ['unit', 'memory', 'threads', 'xfs'], timeout: 300)
