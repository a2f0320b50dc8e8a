# tools/sim chains. The product's sources are compiled again here, because seams.cc replaces parts of their libraries.
chain_sim_product = []
foreach source : [
    'oss/chain/head.cc', 'oss/chain/head_reconcile.cc', 'oss/chain/head_resync.cc', 'oss/chain/head_settle.cc',
    'oss/chain/head_vote.cc', 'oss/chain/head_clone.cc', 'oss/store/block_set.cc',
    'oss/chain/peer_queries.cc', 'oss/chain/replicas_upkeep.cc',
    'oss/chain/marks.cc', 'oss/chain/member.cc', 'oss/chain/replicas.cc', 'oss/loop/reactor.cc',
    'oss/store/block_sums.cc', 'oss/store/chain_board.cc', 'oss/store/object_list.cc', 'oss/store/object_record.cc',
    'oss/store/object_store.cc', 'oss/store/object_store_lost.cc', 'oss/store/object_store_replica.cc',
    'oss/store/object_store_sums.cc',
    'oss/store/store_io.cc', 'oss/store/directory_syncer.cc', 'oss/store/dirty_objects.cc',
    'oss/store/object_checksums.cc', 'oss/store/object_cache.cc', 'oss/store/object_syncer.cc',
    'oss/store/object_cleaner.cc', 'oss/store/block_scrubber.cc',
    'oss/store/object_store_stream.cc',
    'oss/store/range_lock.cc', 'mds/cluster/chains/member_choice.cc', 'mds/cluster/chains/supervisor.cc',
    'mds/cluster/chains/adoption.cc', 'mds/cluster/chains/group_transitions.cc',
    'mds/cluster/chains/supervisor_groups.cc', 'mds/cluster/chains/supervisor_new_groups.cc',
    'mds/cluster/chains/supervisor_plans.cc', 'mds/cluster/chains/table.cc', 'mds/cluster/chains/transitions.cc',
    'protocol/bulk.cc', 'protocol/chain.cc', 'protocol/object_id.cc']
  chain_sim_product += files('../../src' / source)
endforeach
chain_sim_wrapped = []
foreach symbol : ['_ZNSt6chrono3_V212steady_clock3nowEv', 'access', 'close', 'fstat64', 'ftruncate64', 'futimens', 'lseek64',
    'mkdir', 'open64']
  chain_sim_wrapped += '-Wl,--wrap=' + symbol
endforeach
chain_sim = executable('chain_sim', chain_sim_product, 'clients.cc', 'clients_read.cc', 'disk.cc', 'faults.cc', 'history.cc',
  'main.cc', 'mdt.cc', 'network.cc', 'schedule.cc', 'seams.cc', 'server.cc', 'world.cc',
  include_directories: [includes, include_directories('..')], cpp_args: xxhash_dispatch, link_args: chain_sim_wrapped,
  dependencies: [dependencies['libxxhash'], dependencies['spdlog'], dependencies['liburing']],
  override_options: ['optimization=1', 'unity_size=36'])
test('chain_sim', chain_sim, args: ['--seeds', '300'], suite: 'simulation', timeout: 300)
