# Cap'n Proto schemas: one static library of generated code.
capnp = find_program('capnp', dirs: ['/opt/trainfs-deps/bin'])
schemas = []
foreach schema : ['cluster_config', 'mds', 'mdt_peer', 'oss', 'replica']
  schemas += custom_target(schema + '.capnp',
    input: '../include/trainfs' / schema + '.capnp',
    output: [schema + '.capnp.c++', schema + '.capnp.h'],
    command: [capnp, 'compile', '--no-standard-import',
              '-I' + dependencies['capnp-rpc'].get_variable('includedir'),
              '-o' + dependencies['capnp-rpc'].get_variable('prefix') / 'bin/capnpc-c++:' + meson.current_build_dir(),
              '--src-prefix=' + meson.current_source_dir() / '../include/trainfs', '@INPUT@'])
endforeach
rpc_lib = static_library('rpc', schemas, 'config_wire.cc', 'exception_words.cc', 'lock_wire.cc', 'reclaim_wire.cc', include_directories: includes,
  dependencies: dependencies['capnp-rpc'])
rpc_headers = []
foreach schema : schemas
  rpc_headers += schema[1]
endforeach
# Includes are "mds.capnp.h" and the like.
rpc = declare_dependency(link_with: rpc_lib, sources: rpc_headers,
  include_directories: include_directories('.'), dependencies: dependencies['capnp-rpc'])

xxhash_dispatch = cxx.has_function('XXH3_64bits_dispatch', prefix: '#include <xxh_x86dispatch.h>',
  dependencies: dependencies['libxxhash']) ? ['-DTRAINFS_XXHASH_DISPATCH'] : []
base_lib = static_library('base', 'bulk.cc', 'object_id.cc', 'config.cc', 'descriptor_limit.cc', 'host_port.cc', 'loan.cc', 'lock_ranges.cc', 'logging.cc', 'mgs_nodes.cc', 'ring.cc',
  'service_manager.cc', 'small_file.cc', 'socket_address.cc', 'space.cc', 'target.cc', 'timer.cc', 'toml_error.cc',
  cpp_args: ['-DTRAINFS_VERSION="@0@"'.format(meson.project_version()), xxhash_dispatch],
  include_directories: includes,
  dependencies: [dependencies['libxxhash'], dependencies['spdlog'], dependencies['tomlplusplus'],
                 dependencies['CLI11'], dependencies['liburing']])
base = declare_dependency(link_with: base_lib, include_directories: includes,
  dependencies: [dependencies['libxxhash'], dependencies['spdlog'], dependencies['CLI11'],
                 dependencies['liburing']])

lmdb_file_lib = static_library('lmdb_file', 'lmdb_file.cc', 'lmdb_pages.cc', include_directories: includes,
  dependencies: [dependencies['lmdb'], base])
lmdb_file = declare_dependency(link_with: lmdb_file_lib, include_directories: includes)

metrics_lib = static_library('metrics', 'metrics.cc', include_directories: includes,
  dependencies: [base, dependencies['prometheus-cpp-pull']])
metrics = declare_dependency(link_with: metrics_lib, dependencies: [base, dependencies['prometheus-cpp-pull']])

# What the servers have in common besides, with kj.
server_process_lib = static_library('server_process', 'server_process.cc',
  include_directories: includes, dependencies: [base, rpc])
server_process = declare_dependency(link_with: server_process_lib, dependencies: [base, rpc])

reserved_port_lib = static_library('reserved_port', 'reserved_port.cc',
  include_directories: includes, dependencies: [base, dependencies['capnp-rpc']])
reserved_port = declare_dependency(link_with: reserved_port_lib, include_directories: includes,
  dependencies: [base, dependencies['capnp-rpc']])

subdir('striping')
subdir('mds')
subdir('oss')
subdir('fuse_client')
