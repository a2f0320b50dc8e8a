# It is linked like the shared library, so that it has the wrapped calls.
test('library',
  executable('test_library', 'test_capnp_json.cc', 'test_isolation.cc', 'test_options.cc',
    dependencies: [isolation_dep, catch2], override_options: test_options),
  suite: ['unit', 'plain'])

test('gateway_and_shards',
  executable('test_gateway_and_shards', 'test_gateway_rules.cc', 'test_jsonl_rows.cc', 'test_shard_plan.cc',
    include_directories: include_directories('../..'), dependencies: [gateway_rules_dep, tfs_dep, catch2],
    override_options: test_options),
  suite: ['unit', 'memory'])
