# All but the control connection and main: no kj.
oss_core_lib = static_library('oss_core',
  'data/connection.cc', 'data/data_worker.cc', 'data/frame_reader.cc', 'data/lender.cc', 'data/request.cc',
  'data/session_table.cc', 'data/worker_group.cc',
  'loop/buffer_pool.cc', 'loop/cached_range.cc', 'loop/reactor.cc', 'loop/socket_writer.cc',
  'store/block_set.cc', 'store/block_sums.cc', 'store/object_index.cc', 'store/object_list.cc', 'store/object_record.cc',
  'store/object_store.cc', 'store/object_store_sums.cc',
  'store/store_io.cc', 'store/directory_syncer.cc', 'store/dirty_objects.cc', 'store/object_checksums.cc',
  'store/object_cache.cc', 'store/object_syncer.cc', 'store/object_cleaner.cc', 'store/block_scrubber.cc',
  'store/range_lock.cc', 'store/verifier_note.cc',
  'control/leftovers.cc',
  'data/channel.cc', 'data/connection_table.cc', 'data/listener.cc',
  'store/affiliation.cc', 'store/object_store_lost.cc', 'store/chain_board.cc', 'store/object_store_replica.cc',
  'control/scrub_pass.cc', 'control/scrub_record.cc', 'control/scrub_steps.cc',
  'control/scrubber.cc', 'store/space_gauge.cc',
  'data/access.cc', 'data/authenticator.cc', 'loop/socket_writer_tls.cc', 'loop/stream.cc',
  'disk/threaded_disk_queue.cc',
  'store/index/commit_queue.cc', 'store/mark_log.cc', 'store/object_store_stream.cc',
  'store/space_grants.cc', 'store/trash_requests.cc', 'disk/set_aside.cc', 'control/upkeep.cc',
  'store/index/index_changes.cc', 'store/index/index_database.cc', 'store/index/index_file.cc',
  'store/index/index_rebuild.cc', 'store/index/start_file.cc',
  'store/clone_step.cc', 'store/object_store_clone.cc',
  include_directories: includes,
  dependencies: [base, auth, dependencies['lmdb'], lmdb_file, dependency('threads')])
oss_chain_lib = static_library('oss_chain',
  'chain/head.cc', 'chain/head_reconcile.cc', 'chain/head_resync.cc', 'chain/head_settle.cc', 'chain/marks.cc',
  'chain/member.cc', 'chain/replicas.cc', 'chain/head_vote.cc', 'chain/head_clone.cc',
  'chain/peer_queries.cc', 'chain/replicas_upkeep.cc',
  include_directories: includes, dependencies: base)
oss_parity_lib = static_library('oss_parity',
  'parity/checksum_table.cc', 'parity/fragment_comparison.cc', 'parity/fragment_rebuild.cc',
  'parity/fragment_repair.cc', 'parity/fragment_sources.cc', 'parity/own_fragment.cc',
  'parity/fragment_release.cc', 'parity/group_member.cc', 'parity/groups.cc', 'parity/groups_upkeep.cc',
  include_directories: includes, dependencies: [base, parity])
oss_peer_lib = static_library('oss_peer',
  'peer/peer_client.cc', 'peer/peer_frame.cc', 'peer/peer_link.cc', 'peer/peer_reader.cc', 'peer/peer_server.cc',
  include_directories: includes, dependencies: [base, auth])
oss_core = declare_dependency(link_with: [oss_core_lib, oss_chain_lib, oss_parity_lib, oss_peer_lib], include_directories: includes,
  dependencies: [base, auth, parity, dependencies['lmdb'], lmdb_file, dependency('threads')])

oss_control_lib = static_library('oss_control', 'control/control.cc', 'control/control_rpc.cc',
  'control/session_checks.cc', 'control/chain_agent.cc', 'control/known_rows.cc', 'control/addresses.cc', 'control/disk_watch.cc',
  'control/leader_watch.cc', 'control/lease_renewals.cc', 'control/trash_relay.cc',
  include_directories: includes,
  dependencies: [oss_core, rpc, auth_rpc, host_counters])
oss_control = declare_dependency(link_with: oss_control_lib, dependencies: [oss_core, rpc, auth_rpc, host_counters])

trainfs_oss = executable('trainfs-oss', 'main.cc', 'metrics.cc', include_directories: includes,
  dependencies: [build_commit, oss_control, oss_core, rpc, server_process, metrics, devices],
  install: true, install_dir: get_option('sbindir'))
