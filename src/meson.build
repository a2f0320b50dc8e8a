# Cap'n Proto schemas: one static library of generated code.
capnp = find_program('capnp', dirs: ['/opt/trainfs-deps/bin'])
schema_folder = '../include/trainfs/protocol'
schemas = []
foreach schema : ['cluster_config', 'mds', 'mdt_peer', 'oss', 'replica', 'drain', 'manager', 'tiers', 'keys', 'activity',
                  'buckets']
  schemas += custom_target(schema + '.capnp',
    input: schema_folder / schema + '.capnp',
    output: [schema + '.capnp.c++', schema + '.capnp.h'],
    command: [capnp, 'compile', '--no-standard-import',
              '-I' + dependencies['capnp-rpc'].get_variable('includedir'),
              '-o' + dependencies['capnp-rpc'].get_variable('prefix') / 'bin/capnpc-c++:' + meson.current_build_dir(),
              '--src-prefix=@CURRENT_SOURCE_DIR@' / schema_folder, '@INPUT@'])
endforeach
rpc_lib = static_library('rpc', schemas, 'protocol/config_wire.cc', 'base/exception_words.cc', 'protocol/lock_wire.cc', 'protocol/reclaim_wire.cc',
  'protocol/connect.cc', 'protocol/map_update.cc', 'protocol/identity_choice.cc',
  'protocol/pages.cc', 'protocol/operation_wire.cc', include_directories: includes,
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
# Apart from the rest, so that libtrainfs needs no TOML library.
config_lib = static_library('config', 'base/config.cc', 'base/toml_error.cc', 'process/mgs_nodes.cc', 'process/target.cc',
  cpp_args: '-DTRAINFS_VERSION="@0@"'.format(meson.project_version()), include_directories: includes,
  dependencies: [dependencies['libxxhash'], dependencies['spdlog'], dependencies['tomlplusplus'], dependencies['CLI11']])
base_lib = static_library('base',
  'base/descriptor_limit.cc', 'base/host_port.cc', 'base/logging.cc', 'base/io/ring.cc',
  'base/small_file.cc', 'base/socket_address.cc', 'base/space.cc', 'base/timer.cc', 'process/mount_source.cc',
  'process/service_manager.cc',
  'protocol/bulk.cc', 'protocol/footprint.cc', 'protocol/loan.cc', 'protocol/lock_ranges.cc', 'protocol/object_id.cc',
  'base/io/io_backend.cc', 'base/io/uring_backend.cc',
  'base/name_resolver.cc', 'base/file_extents.cc', 'base/worker_pool.cc', 'base/io/epoll_backend.cc',
  'base/escape.cc', 'base/mountinfo.cc', 'base/usable_cpus.cc',
  'base/io/socket_operation.cc', 'base/values.cc', 'protocol/chain.cc', 'protocol/permissions.cc', 'protocol/trash.cc', 'base/server_list.cc', 'process/default_commit.cc',
  'process/disk_judge.cc', 'process/disk_monitor.cc',
  cpp_args: ['-DTRAINFS_VERSION="@0@"'.format(meson.project_version()), xxhash_dispatch],
  include_directories: includes,
  dependencies: [dependencies['libxxhash'], dependencies['spdlog'], dependencies['tomlplusplus'],
                 dependencies['CLI11'], dependencies['liburing']])
base = declare_dependency(link_with: [config_lib, base_lib], include_directories: includes,
  dependencies: [dependencies['libxxhash'], dependencies['spdlog'], dependencies['CLI11'],
                 dependencies['liburing']])

# Every installed program depends on this, for --version. The script rewrites the source only when the commit changes.
commit_source = custom_target('commit', output: 'commit.cc', build_always_stale: true,
  command: [find_program('../tools/dev/package/commit'), '--source', '@OUTPUT@'])
build_commit = declare_dependency(link_whole: static_library('commit', commit_source, override_options: 'unity=off'))

lmdb_file_lib = static_library('lmdb_file', 'process/lmdb_file.cc', 'process/lmdb_pages.cc', 'base/map_size.cc',
  'lmdb/checked_commits.cc', 'lmdb/checked_pages.cc', 'lmdb/lmdb_tree.cc', 'lmdb/page_checksums.cc', 'lmdb/written_pages.cc',
  include_directories: includes, dependencies: [dependencies['lmdb'], base])
lmdb_file = declare_dependency(link_with: lmdb_file_lib, include_directories: includes)

metrics_lib = static_library('metrics', 'process/http_listener.cc', 'process/metrics.cc', include_directories: includes,
  dependencies: [base, dependencies['prometheus-cpp-core'], dependencies['libmicrohttpd'], dependencies['zlib']])
metrics = declare_dependency(link_with: metrics_lib, dependencies: [base, dependencies['prometheus-cpp-core']])

host_counters_lib = static_library('host_counters', 'process/host_counters.cc', 'process/network_counters.cc',
  include_directories: includes, dependencies: [base, dependency('threads')])
host_counters = declare_dependency(link_with: host_counters_lib, dependencies: base)

subprocess = declare_dependency(link_with: static_library('subprocess', 'process/subprocess.cc',
  include_directories: includes))

# Targets on block devices.
devices_lib = static_library('devices', 'process/block_device.cc', 'process/device_mounts.cc',
  'process/target_devices.cc', include_directories: includes, dependencies: [base, subprocess])
devices = declare_dependency(link_with: devices_lib, dependencies: [base, subprocess])

# What the servers have in common besides, with kj.
server_process_lib = static_library('server_process', 'process/server_process.cc',
  include_directories: includes, dependencies: [base, rpc])
server_process = declare_dependency(link_with: server_process_lib, dependencies: [base, rpc])

reserved_port_lib = static_library('reserved_port', 'protocol/reserved_port.cc',
  include_directories: includes, dependencies: [base, dependencies['capnp-rpc']])
reserved_port = declare_dependency(link_with: reserved_port_lib, include_directories: includes,
  dependencies: [base, rpc])

subdir('auth')
subdir('mounting')
subdir('striping')
subdir('parity')
subdir('tiering')
subdir('activity')
subdir('backup_formats')
subdir('admin')

# What tfs does to whole trees.
engine_sources = [] # These process the data, or compute for each of millions of files.
calling_engine_sources = [] # These only wait for the servers or for restic.
foreach folder : ['tree', 'snapshot', 'pack', 'backup']
  subdir(folder)
endforeach
engine_needs = [admin, backup_plan, subprocess, dependencies['libxxhash'], dependencies['liblz4'], dependencies['libzstd'],
  dependencies['zlib']]
engines = declare_dependency(dependencies: engine_needs,
  link_with: [
    static_library('calling_engines', calling_engine_sources, dependencies: engine_needs, override_options: unoptimized),
    static_library('engines', engine_sources, dependencies: engine_needs)])

subdir('mds')
subdir('oss')
subdir('client')
subdir('fuse_client')
subdir('library')
subdir('gateway')
subdir('manager')
subdir('bucket_agent')
