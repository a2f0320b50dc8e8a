# The parts of a mount that do not need libfuse, so that unit tests can link them.
fuse_support_lib = static_library('fuse_support',
  'block_pool.cc', 'metrics.cc',
  'kernel/second_tries.cc', 'kernel/stream_rule.cc', 'kernel/streaming.cc', 'kernel/told_directories.cc',
  'kernel/directory_offers.cc', 'kernel/wanted_mdts.cc',
  'mount/mount_control.cc', 'mount/mount_options.cc', 'mount/mount_table.cc', 'mount/remount.cc',
  'kernel/name_leases.cc', 'kernel/thread_progress.cc', 'kernel/page_invalidator.cc', 'kernel/page_use.cc',
  'move/move_jobs.cc', 'move/move_rights.cc', 'relay/bucket_relay.cc', 'relay/relay.cc',
  'restart/channel.cc', 'restart/mount_records.cc', 'restart/request_class.cc', 'restart/request_journal.cc',
  'restart/restart_reply.cc', 'throttle/restore_waits.cc', 'throttle/throttle.cc',
  'shared_buffers/batch_request.cc', 'shared_buffers/buffer_table.cc',
  'kernel/resizes.cc', 'kernel/size_refresh.cc',
  cpp_args: '-DTRAINFS_VERSION="@0@"'.format(meson.project_version()),
  dependencies: [client_core_dep, client_options_dep, metrics, mounting])
fuse_support_dep = declare_dependency(link_with: fuse_support_lib, dependencies: [client_core_dep, client_options_dep, metrics])

pooled_new = get_option('b_sanitize') != 'none' ? [] : declare_dependency(link_args: '-Wl,--wrap=calloc,--wrap=free',
  link_whole: static_library('pooled_new', 'pooled_new.cc', include_directories: includes))

trainfs_client = executable('trainfs-client',
  'kernel_mount.cc', 'main.cc', 'mount_end.cc', 'mount_handover.cc', 'mount_takeover.cc', 'serving_process.cc',
  'kernel/handle_table.cc', 'kernel/inherited_sizes.cc', 'kernel/invalidator.cc', 'kernel/listing_lease.cc',
  'kernel/receive_loop.cc', 'kernel/implicit_handles.cc', 'mount/hidden_mount.cc', 'snapshot_source.cc',
  'mount/abort_watch.cc', 'mount/daemon.cc', 'mount/dead_mount.cc', 'mount/own_mount.cc', 'move/move_work.cc',
  'move/probe_work.cc', 'kernel/moved_directories.cc', 'restart/child_process.cc', 'restart/supervisor.cc',
  # Last, because in a unity build their names hide read(), write() and open().
  'handlers/fuse_cache.cc', 'handlers/fuse_control.cc', 'handlers/fuse_counting.cc', 'handlers/fuse_create.cc',
  'handlers/fuse_data.cc', 'handlers/fuse_dir.cc', 'handlers/fuse_file.cc', 'handlers/fuse_handle.cc',
  'handlers/fuse_ioctl.cc', 'handlers/fuse_locks.cc', 'handlers/fuse_lookup.cc', 'handlers/fuse_meta.cc',
  'handlers/fuse_mount.cc', 'handlers/fuse_move.cc', 'handlers/fuse_ops.cc', 'handlers/fuse_request.cc',
  'handlers/fuse_shared_buffers.cc',
  'handlers/fuse_space.cc', 'handlers/fuse_xattr.cc', 'handlers/in_flight.cc', 'handlers/interrupt_watch.cc',
  'handlers/fuse_totals.cc', 'handlers/fuse_tree.cc', 'handlers/mount_attributes.cc', 'handlers/unmount_requests.cc',
  dependencies: [build_commit, pooled_new, fuse_support_dep, dependencies['fuse3'], dependency('threads')],
  install: true, install_dir: get_option('sbindir'))
