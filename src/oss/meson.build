# All but the control connection and main: no kj.
oss_core_lib = static_library('oss_core',
  'block_sums.cc', 'buffer_pool.cc', 'cached_range.cc', 'connection.cc', 'data_worker.cc', 'frame_reader.cc',
  'leftovers.cc', 'lender.cc', 'object_list.cc',
  'object_index.cc', 'object_record.cc', 'object_store.cc', 'object_store_state.cc',
  'object_store_sums.cc', 'object_store_sync.cc',
  'range_lock.cc', 'reactor.cc', 'request.cc', 'session_table.cc', 'socket_writer.cc', 'statistics.cc',
  'verifier_note.cc',
  include_directories: includes,
  dependencies: [base, dependencies['lmdb'], lmdb_file, dependency('threads')])
oss_core = declare_dependency(link_with: oss_core_lib, include_directories: includes,
  dependencies: [base, dependencies['lmdb'], lmdb_file, dependency('threads')])

oss_control_lib = static_library('oss_control', 'control.cc', 'control_rpc.cc', include_directories: includes,
  dependencies: [oss_core, rpc])
oss_control = declare_dependency(link_with: oss_control_lib, dependencies: [oss_core, rpc])

trainfs_oss = executable('trainfs-oss', 'main.cc', 'metrics.cc', include_directories: includes,
  dependencies: [oss_control, oss_core, rpc, server_process, metrics], install: true, install_dir: get_option('sbindir'))
