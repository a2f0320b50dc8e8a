# The metadata itself: store interface, keys and records, the operations, apply(). No event loop in here.
mds_core_lib = static_library('mds_core',
  'changelog.cc', 'op_changelog.cc',
  'acl.cc', 'batch.cc', 'checkpoint_file.cc', 'cluster_config.cc', 'command_record.cc', 'consensus.cc', 'consensus_message.cc', 'directory.cc', 'durable_files.cc', 'inode_acls.cc', 'inode_numbers.cc', 'inodes.cc',
  'journal.cc', 'keys.cc', 'lease_table.cc', 'lmdb_room.cc', 'lmdb_store.cc', 'lock_table.cc', 'log_entry.cc', 'log_record.cc', 'names.cc', 'namespace.cc', 'new_inode.cc',
  'op_accessed.cc', 'joint_plan.cc', 'op_joint.cc', 'op_mdt.cc', 'parts.cc', 'op_configure.cc', 'op_create.cc', 'op_layout.cc', 'op_link.cc', 'op_mend.cc', 'op_open_write.cc', 'op_ost.cc', 'op_reaped.cc',
  'op_quota.cc', 'op_release.cc', 'op_rename.cc', 'op_report.cc', 'op_rmdir.cc', 'op_session.cc', 'op_setattr.cc',
  'op_unlink.cc', 'op_write.cc', 'op_xattr.cc', 'outdated.cc', 'privileges.cc', 'protection.cc', 'quota.cc', 'quota_record.cc', 'records.cc', 'recount.cc', 'segment_log.cc', 'state_machine.cc', 'stripes_part.cc', 'store_check.cc', 'system.cc',
  'buffered_store.cc', 'write_buffer.cc',
  include_directories: includes,
  dependencies: [dependencies['lmdb'], dependencies['raft'], dependencies['libxxhash'], dependencies['capnp-rpc'], striping, base, lmdb_file])
mds_core_dep = declare_dependency(link_with: mds_core_lib, include_directories: includes,
  dependencies: [dependencies['lmdb'], dependencies['raft'], dependencies['libxxhash'], dependencies['capnp-rpc'], striping, base, lmdb_file])

# The server: sessions, leases and the log around the metadata; one kj event loop and the log's writer.
mds_server_lib = static_library('mds_server',
  'changelog_service.cc',
  'choices.cc', 'cluster_map.cc', 'core.cc', 'ended_sessions.cc', 'endpoint.cc', 'membership.cc', 'replica_connection.cc',
  'replica_links.cc', 'replica_rpc.cc', 'replica_wire.cc', 'store_copy.cc', 'fence.cc', 'glimpse.cc', 'journal_writer.cc', 'replica.cc',
  'lease_service.cc', 'lock_service.cc', 'mds_rpc.cc', 'network.cc', 'names_in_flight.cc', 'object_check.cc', 'open_files.cc', 'operations.cc', 'ost_figures.cc', 'ost_rpc.cc', 'own_commands.cc', 'peer_stream.cc',
  'reads.cc', 'reaper.cc', 'running_check.cc', 'server.cc', 'session_rpc.cc', 'session_service.cc', 'session_table.cc', 'size_recovery.cc', 'statistics.cc', 'check_rpc.cc',
  'coordinator.cc', 'mend_plan.cc', 'mdt_links.cc', 'name_check.cc', 'quota_exchange.cc', 'mdt_table.cc', 'participant.cc', 'peer_rpc.cc', 'promised_inodes.cc',
  'truncations.cc', 'wire.cc', 'config_rpc.cc', 'config_service.cc',
  include_directories: includes, dependencies: [mds_core_dep, reserved_port, rpc])
mds_server_dep = declare_dependency(link_with: mds_server_lib, include_directories: includes,
  dependencies: [mds_core_dep, reserved_port, rpc])

trainfs_mds = executable('trainfs-mds', 'main.cc', 'mdt_thread.cc', 'metrics.cc', 'served_mdt.cc', include_directories: includes,
  dependencies: [mds_server_dep, server_process, metrics],
  install: true, install_dir: get_option('sbindir'))
