test_includes = include_directories('../..')

# The store interface in memory, for every test that needs an MDT.
mem_store_lib = static_library('mem_store', '../../lib/cpp/mem_store.cc',
  include_directories: test_includes, dependencies: mds_core_dep)
mem_store_dep = declare_dependency(link_with: mem_store_lib, include_directories: test_includes,
  dependencies: mds_core_dep)

test('mds',
  executable('test_mds', 'acl_test.cc', 'attributes_test.cc', 'changelog_test.cc', 'cluster_config_test.cc', 'create_test.cc', 'data_test.cc', 'entries_test.cc',
    'joint_test.cc', 'layout_test.cc', 'lease_table_test.cc', 'lock_table_test.cc', 'model_test.cc', 'names_test.cc', 'orphan_test.cc',
    'quota_test.cc', 'records_test.cc', 'rename_test.cc', 'session_test.cc', 'store_check_test.cc',
    'snapshot_pins_test.cc', 'batch_fold_test.cc', 'trash_victims_test.cc',
    'unnamed_test.cc', 'xattr_test.cc', 'chain_supervisor_test.cc', 'parity_groups_test.cc', 'move_test.cc', 'clock_steps_test.cc',
    'trees/seal_test.cc', 'trees/tree_model_test.cc', 'trees/tree_rights_test.cc', 'trees/unlogged_trees_test.cc',
    'trash/kept_files_test.cc', 'trash/trash_model_test.cc', 'trash/trash_repair_test.cc',
    'origins/fill_batches_test.cc', 'encoding_test.cc',
    'trash/walk_model_test.cc', 'trash/walk_test.cc',
    'origins/origin_check_test.cc', 'origins/origin_model_test.cc', 'origins/origins_test.cc', 'origins/released_files_test.cc',
    'origins/last_copy_test.cc', 'origins/prefetch_plan_test.cc', 'origins/task_queue_test.cc',
    'tiered_table_test.cc', 'paged_scan_test.cc', 'totals_test.cc', 'operations_test.cc', 'reference_model.cc',
    dependencies: [mem_store_dep, catch2], override_options: busy_test_options),
  suite: ['unit', 'memory'], timeout: 300)
