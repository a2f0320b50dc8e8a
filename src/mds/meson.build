subdir('access')
subdir('activity')
subdir('drain')
subdir('keys')
subdir('manager')
subdir('tiers')

# The metadata itself: store interface, keys and records, the operations, apply(). No event loop in here.
mds_core_lib = static_library('mds_core',
  'base/durable_files.cc', 'base/system.cc',
  'fsck/store_check.cc',
  'log/batch.cc', 'log/checkpoint_file.cc', 'log/journal.cc', 'log/log_record.cc', 'log/segment_log.cc',
  'model/acl.cc', 'model/command_record.cc', 'model/keys.cc', 'model/log_entry.cc', 'model/protection.cc',
  'model/quota_record.cc', 'model/records.cc',
  'namespace/changelog.cc', 'namespace/cluster_config.cc', 'namespace/directory.cc', 'namespace/inode_acls.cc',
  'namespace/inode_numbers.cc', 'namespace/inodes.cc', 'namespace/names.cc', 'namespace/namespace.cc',
  'namespace/new_inode.cc', 'namespace/privileges.cc', 'namespace/quota.cc', 'namespace/recount.cc',
  'ops/op_accessed.cc', 'ops/op_changelog.cc', 'ops/op_configure.cc', 'ops/op_create.cc', 'ops/op_joint.cc',
  'ops/op_layout.cc', 'ops/op_link.cc', 'ops/op_mdt.cc', 'ops/op_mend.cc', 'ops/op_open_write.cc', 'ops/op_ost.cc',
  'ops/op_quota.cc', 'ops/op_reaped.cc', 'ops/op_release.cc', 'ops/op_rename.cc', 'ops/op_report.cc', 'ops/op_rmdir.cc',
  'ops/op_session.cc', 'ops/op_setattr.cc', 'ops/op_unlink.cc', 'ops/op_write.cc', 'ops/op_xattr.cc',
  'ops/state_machine.cc',
  'raft/consensus.cc', 'raft/consensus_message.cc',
  'session/lease_table.cc', 'session/lock_table.cc', 'session/outdated.cc',
  'store/buffered_store.cc', 'store/lmdb_room.cc', 'store/lmdb_store.cc', 'store/write_buffer.cc',
  'txn/joint_plan.cc', 'txn/parts.cc', 'txn/stripes_part.cc',
  'ops/op_level.cc',
  'session/delegation_index.cc', 'session/recall_ledger.cc',
  'log/generation.cc', 'log/identity_file.cc',
  'ops/op_chains.cc',
  'namespace/held_directories.cc', 'ops/op_batch.cc',
  'chains/member_choice.cc', 'chains/supervisor.cc', 'chains/supervisor_plans.cc', 'chains/table.cc',
  'chains/transitions.cc',
  'namespace/moves.cc', 'ops/op_move.cc', 'ops/op_heat.cc',
  'ops/op_keys.cc', 'namespace/shares.cc', 'ops/op_clone.cc', 'chains/adoption.cc',
  mds_access_core_sources, mds_keys_core_sources, mds_drain_core_sources, mds_manager_core_sources, mds_tiers_core_sources,
  include_directories: includes,
  dependencies: [dependencies['lmdb'], dependencies['raft'], dependencies['libxxhash'], dependencies['capnp-rpc'], striping, tiering, base, lmdb_file, auth])
mds_core_dep = declare_dependency(link_with: mds_core_lib, include_directories: includes,
  dependencies: [dependencies['lmdb'], dependencies['raft'], dependencies['libxxhash'], dependencies['capnp-rpc'], striping, tiering, base, lmdb_file, auth])

# The server: sessions, leases and the log around the metadata; one kj event loop and the log's writer.
mds_server_lib = static_library('mds_server',
  'base/statistics.cc',
  'cluster/changelog_service.cc', 'cluster/choices.cc', 'cluster/cluster_map.cc', 'cluster/config_service.cc',
  'cluster/fence.cc', 'cluster/mdt_table.cc', 'cluster/ost_figures.cc', 'cluster/own_commands.cc', 'cluster/reaper.cc',
  'cluster/truncations.cc',
  'fsck/name_check.cc', 'fsck/object_check.cc', 'fsck/running_check.cc',
  'log/journal_writer.cc',
  'multi_mdt/coordinator.cc', 'multi_mdt/mdt_links.cc', 'multi_mdt/mend_plan.cc', 'multi_mdt/participant.cc',
  'multi_mdt/promised_inodes.cc', 'multi_mdt/quota_exchange.cc',
  'net/network.cc', 'net/peer_stream.cc', 'net/wire.cc',
  'raft/membership.cc', 'raft/replica.cc', 'raft/replica_connection.cc', 'raft/replica_links.cc',
  'raft/replica_wire.cc', 'raft/store_copy.cc',
  'rpc/check_rpc.cc', 'rpc/config_rpc.cc', 'rpc/endpoint.cc', 'rpc/mds_rpc.cc', 'rpc/ost_rpc.cc', 'rpc/peer_rpc.cc',
  'rpc/replica_rpc.cc', 'rpc/server.cc', 'rpc/session_rpc.cc',
  'service/core.cc', 'service/open_files.cc', 'service/operations.cc', 'service/reads.cc',
  'session/ended_sessions.cc', 'session/glimpse.cc', 'session/lease_service.cc', 'session/lock_service.cc',
  'session/names_in_flight.cc', 'session/session_service.cc', 'session/session_table.cc', 'session/size_recovery.cc',
  'net/listener.cc', 'net/message_queue.cc', 'net/request_scheduler.cc', 'admission/connection_limit.cc',
  'service/level_service.cc', 'rpc/upgrade_rpc.cc',
  'service/certain_error.cc', 'session/openers.cc',
  'cluster/lost_osts.cc', 'cluster/placers.cc', 'cluster/sized_placement.cc',
  'service/batches.cc', 'session/directory_holds.cc',
  'cluster/map_history.cc', 'cluster/map_publisher.cc', 'raft/self_check.cc', 'rpc/status_rpc.cc',
  'raft/identity_keeper.cc',
  'cluster/chain_heads.cc', 'fsck/replica_check.cc',
  'replication/chain_follower.cc', 'replication/chain_service.cc', 'replication/ost_progress.cc',
  'replication/ost_updates.cc', 'replication/replication_admin.cc', 'rpc/chain_rpc.cc',
  'relocation/layout_extension.cc', 'relocation/move_service.cc', 'relocation/move_target.cc', 'relocation/move_wire.cc',
  'relocation/write_pauses.cc', 'rpc/drain_rpc.cc', 'rpc/manager_rpc.cc', 'rpc/tier_rpc.cc',
  'admission/auth_status.cc', 'admission/entrance.cc', 'admission/method_rights.cc', 'admission/open_session.cc',
  'admission/peer_rules.cc',
  mds_access_sources, mds_keys_sources, mds_drain_sources, mds_manager_sources, mds_tiers_sources,
  mds_activity_sources, 'rpc/activity_rpc.cc', 'relocation/file_clones.cc',
  'fsck/recovery_check.cc',
  include_directories: includes, dependencies: [mds_core_dep, auth_rpc, rpc, activity, backup, host_counters])
mds_server_dep = declare_dependency(link_with: mds_server_lib, include_directories: includes,
  dependencies: [mds_core_dep, auth_rpc, rpc, activity, backup, host_counters])

trainfs_mds = executable('trainfs-mds', 'main.cc', 'mdt_thread.cc', 'metrics.cc', 'served_mdt.cc',
  'force_new_cluster.cc', 'restore.cc', include_directories: includes,
  dependencies: [allocator, build_commit, mds_server_dep, server_process, metrics, devices],
  install: true, install_dir: get_option('sbindir'))
