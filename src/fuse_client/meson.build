# The data path: no kj, no fuse.
client_data_lib = static_library('client_data', 'address_resolver.cc', 'borrowed_object.cc', 'borrowed_objects.cc', 'data_client.cc', 'data_request.cc',
  'data_worker.cc', 'oss_connection.cc', 'oss_receiving.cc', 'oss_sending.cc', 'reply_buffer.cc',
  'request_router.cc', 'statistics.cc',
  dependencies: [base, dependency('threads')])
client_data_dep = declare_dependency(link_with: client_data_lib, dependencies: base)

# Talking to the MDS, and what is known of inodes: no fuse.
client_core_lib = static_library('client_core', 'outstanding.cc', 'access_times.cc', 'append_turns.cc', 'buffer_pool.cc', 'file_attributes.cc', 'file_io.cc', 'file_locks.cc',
  'file_on_mdt.cc', 'file_order.cc', 'file_reports.cc', 'file_seek.cc', 'forgotten.cc', 'given_up_changes.cc', 'held_leases.cc', 'held_locks.cc', 'inode.cc', 'inodes.cc', 'kept_names.cc', 'mds_call.cc', 'mds_client.cc', 'mds_inbox.cc', 'mds_lock_call.cc', 'mds_mutation.cc',
  'mds_releases.cc', 'mds_session.cc', 'mds_sessions.cc', 'mds_slots.cc', 'mds_wire.cc', 'metrics.cc',
  'mount_control.cc', 'mount_options.cc', 'mount_table.cc', 'name_set.cc', 'names_ahead.cc', 'open_ahead.cc', 'ordered_access.cc', 'passage.cc', 'places.cc', 'quota_rooms.cc', 'read_ahead.cc', 'read_pattern.cc', 'remount.cc', 'second_tries.cc', 'streaming.cc', 'striped_directories.cc', 'told_directories.cc', 'wanted_mdts.cc', 'write_back.cc', 'block_pool.cc',
  cpp_args: '-DTRAINFS_VERSION="@0@"'.format(meson.project_version()),
  dependencies: [client_data_dep, striping, rpc, metrics])
client_core_dep = declare_dependency(link_with: client_core_lib, dependencies: [client_data_dep, striping, rpc, metrics])

pooled_new = get_option('b_sanitize') != 'none' ? [] : declare_dependency(link_args: '-Wl,--wrap=calloc,--wrap=free',
  link_whole: static_library('pooled_new', 'pooled_new.cc', include_directories: includes))

trainfs_client = executable('trainfs-client', 'main.cc', 'abort_watch.cc', 'client.cc', 'daemon.cc', 'dead_mount.cc', 'fuse_control.cc', 'fuse_counting.cc',
  'fuse_create.cc', 'fuse_dir.cc', 'fuse_file.cc', 'fuse_handle.cc', 'fuse_ioctl.cc', 'fuse_locks.cc', 'fuse_meta.cc', 'fuse_ops.cc', 'fuse_passthrough.cc', 'fuse_request.cc', 'fuse_space.cc', 'fuse_statx.cc', 'fuse_xattr.cc', 'in_flight.cc',
  'interrupt_watch.cc', 'invalidator.cc', 'kernel_mount.cc', 'mount_attributes.cc', 'name_invalidator.cc', 'receive_loop.cc',
  dependencies: [pooled_new, client_core_dep, dependencies['fuse3'], dependency('threads')],
  install: true, install_dir: get_option('sbindir'))
