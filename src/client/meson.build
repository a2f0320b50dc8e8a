# The data path: no kj.
client_data_lib = static_library('client_data',
  'base/grant_table.cc', 'base/statistics.cc', 'records/record_file.cc',
  'oss/address_resolver.cc', 'oss/borrowed_object.cc', 'oss/borrowed_objects.cc', 'oss/data_client.cc',
  'oss/data_request.cc', 'oss/data_worker.cc', 'oss/oss_connection.cc', 'oss/oss_receiving.cc', 'oss/oss_sending.cc',
  'oss/reply_buffer.cc', 'oss/request_router.cc', 'oss/oss_channel.cc', 'oss/oss_channels.cc',
  'oss/oss_replicas.cc', 'oss/ost_health.cc', 'oss/replica_table.cc', 'oss/oss_link_use.cc',
  'oss/oss_grants.cc', 'oss/oss_keys.cc', 'transport/bulk_keys.cc', 'transport/encrypted_stream.cc',
  'transport/grant_fetch.cc', 'transport/loan_connection.cc', 'transport/oss_links.cc',
  cpp_pch: '../pch/standard.h',
  dependencies: [base, auth, dependency('threads')])
client_data_dep = declare_dependency(link_with: [client_data_lib, activity_lib], dependencies: [base, auth])

client_memory_cache_lib = static_library('client_memory_cache',
  'memory_cache/memory_cache.cc', 'memory_cache/segment.cc', 'memory_cache/usable_memory.cc',
  dependencies: base)
client_memory_cache_dep = declare_dependency(link_with: client_memory_cache_lib, dependencies: base)

# The cache on a local disk. It and the client library call each other.
client_disk_cache_lib = static_library('client_disk_cache',
  'disk_cache/cache_commands.cc', 'disk_cache/cache_directory.cc', 'disk_cache/cache_format.cc',
  'disk_cache/cache_health.cc', 'disk_cache/disk_cache.cc', 'disk_cache/disk_queue.cc', 'disk_cache/entry_store.cc',
  'disk_cache/shards.cc', 'disk_cache/reuse_tracker.cc',
  dependencies: [client_data_dep, striping, rpc])

subdir('activity')
subdir('heat')

# The client library: all that a program needs to use a file system without a mount.
client_core_lib = static_library('client_core',
  'client.cc',
  'base/buffer_pool.cc', 'base/ordered_access.cc', 'base/outstanding.cc', 'base/places.cc',
  'cache/forgotten.cc', 'cache/inode.cc', 'cache/inodes.cc', 'cache/kept_names.cc', 'cache/name_set.cc',
  'cache/quota_rooms.cc',
  'file/access_times.cc', 'file/append_turns.cc', 'file/file_attributes.cc', 'file/file_io.cc', 'file/file_locks.cc',
  'file/file_on_mdt.cc', 'file/file_reports.cc', 'file/file_seek.cc', 'file/held_locks.cc', 'file/write_back.cc',
  'mds/given_up_changes.cc', 'mds/held_leases.cc', 'mds/mds_call.cc', 'mds/mds_client.cc',
  'mds/mds_lock_call.cc', 'mds/mds_mutation.cc', 'mds/mds_releases.cc', 'mds/mds_session.cc', 'mds/mds_sessions.cc',
  'mds/mds_slots.cc', 'mds/mds_wire.cc', 'mds/striped_directories.cc',
  'ops/attribute_ops.cc', 'ops/call_context.cc', 'ops/data_ops.cc', 'ops/directory_reader.cc', 'ops/mutation.cc',
  'ops/key_access.cc', 'ops/namespace_ops.cc', 'ops/open_file.cc',
  'prefetch/file_order.cc', 'prefetch/names_ahead.cc', 'prefetch/open_ahead.cc', 'prefetch/read_ahead.cc',
  'prefetch/read_pattern.cc',
  'cache/compact_inode.cc', 'cache/entry_table.cc', 'cache/shared_values.cc', 'ops/entry_change.cc',
  'mds/map_receiver.cc', 'mds/mds_grants.cc', 'mds/mds_servers.cc', 'base/mount_key.cc',
  'dirops/async_dirops.cc', 'dirops/batch_queue.cc', 'ops/local_change.cc',
  'base/abandoned_changes.cc', 'base/alarms.cc', 'cache/pending_writes.cc', 'file/file_sharing.cc',
  'file/mapped_writes.cc', 'file/prefetched_files.cc', 'file/read_batch.cc', 'prefetch/epoch_ahead.cc',
  'prefetch/epoch_tracker.cc', 'file/file_space.cc',
  'file/file_layout.cc', 'file/layout_calls.cc', 'move/file_copy.cc', 'move/mover.cc', client_heat_sources,
  'cache/inode_records.cc', 'file/lock_records.cc', 'restart/handover.cc', 'restart/takeover.cc',
  'dirops/recorded_change.cc', 'move/move_records.cc', 'move/unsharer.cc', 'ops/clone_ops.cc',
  client_activity_sources,
  'cache/data_tags.cc', 'file/late_changes.cc',
  cpp_pch: '../pch/with_rpc.h',
  dependencies: [client_data_dep, client_memory_cache_dep, striping, rpc, auth_rpc, activity, host_counters])
client_core_dep = declare_dependency(link_with: [client_core_lib, client_disk_cache_lib],
  dependencies: [client_data_dep, client_memory_cache_dep, striping, rpc, auth_rpc, activity, host_counters])
