# All but the control connection and main: no kj.
oss_core_lib = static_library('oss_core',
  'data/connection.cc', 'data/data_worker.cc', 'data/frame_reader.cc', 'data/lender.cc', 'data/request.cc',
  'data/session_table.cc', 'data/statistics.cc',
  'loop/buffer_pool.cc', 'loop/cached_range.cc', 'loop/reactor.cc', 'loop/socket_writer.cc',
  'store/block_sums.cc', 'store/object_index.cc', 'store/object_list.cc', 'store/object_record.cc',
  'store/object_store.cc', 'store/object_store_state.cc', 'store/object_store_sums.cc', 'store/object_store_sync.cc',
  'store/range_lock.cc', 'store/verifier_note.cc',
  'control/leftovers.cc', # not in one unity group with data/request.cc: each defines an Outcome
  'data/channel.cc', 'data/connection_table.cc', 'data/listener.cc',
  'store/affiliation.cc', 'store/object_store_lost.cc',
  include_directories: includes,
  dependencies: [base, dependencies['lmdb'], lmdb_file, dependency('threads')])
oss_core = declare_dependency(link_with: oss_core_lib, include_directories: includes,
  dependencies: [base, dependencies['lmdb'], lmdb_file, dependency('threads')])

oss_control_lib = static_library('oss_control', 'control/control.cc', 'control/control_rpc.cc',
  'control/session_checks.cc', include_directories: includes,
  dependencies: [oss_core, rpc])
oss_control = declare_dependency(link_with: oss_control_lib, dependencies: [oss_core, rpc])

trainfs_oss = executable('trainfs-oss', 'main.cc', 'metrics.cc', include_directories: includes,
  dependencies: [oss_control, oss_core, rpc, server_process, metrics], install: true, install_dir: get_option('sbindir'))
