client_data_sources = []
subdir('transport')
subdir('oss')
# The data path: no kj.
client_data_lib = static_library('client_data',
  'base/alarms.cc', 'base/grant_table.cc', 'base/statistics.cc', 'records/record_file.cc',
  'base/write_buffers.cc',
  client_data_sources,
  dependencies: [base, auth, parity, dependency('threads')])
client_data_dep = declare_dependency(link_with: [client_data_lib, activity_lib], dependencies: [base, auth, parity])

client_options_dep = declare_dependency(dependencies: base,
  link_with: static_library('client_options', 'options/option_table.cc', dependencies: base))

client_memory_cache_lib = static_library('client_memory_cache',
  'memory_cache/memory_cache.cc', 'memory_cache/segment.cc', 'memory_cache/usable_memory.cc',
  dependencies: base)
client_memory_cache_dep = declare_dependency(link_with: client_memory_cache_lib, dependencies: base)

# The cache on a local disk. It and the client library call each other.
client_disk_cache_lib = static_library('client_disk_cache',
  'disk_cache/cache_commands.cc', 'disk_cache/cache_directory.cc', 'disk_cache/cache_format.cc',
  'disk_cache/cache_health.cc', 'disk_cache/disk_cache.cc', 'disk_cache/entry_store.cc',
  'disk_cache/shards.cc', 'disk_cache/reuse_tracker.cc',
  dependencies: [client_data_dep, striping, rpc])

subdir('activity')
subdir('heat')
client_core_sources = []
foreach folder : ['mds', 'dirops', 'cache', 'file', 'loss', 'prefetch', 'ops', 'shared_buffers', 'move', 'restart']
  subdir(folder)
endforeach

# The client library: all that a program needs to use a file system without a mount.
client_core_lib = static_library('client_core',
  'client.cc', 'invariants.cc', 'unmount.cc', 'base/abandoned_changes.cc', 'base/buffer_pool.cc', 'base/mount_key.cc',
  'base/idle_gate.cc', 'base/removal_numbers.cc',
  'base/ordered_access.cc', 'base/outstanding.cc', 'base/places.cc', 'base/timed_queue.cc',
  client_core_sources, client_heat_sources, client_activity_sources,
  dependencies: [client_data_dep, client_memory_cache_dep, striping, rpc, auth_rpc, activity, host_counters])
client_core_dep = declare_dependency(link_with: [client_core_lib, client_disk_cache_lib],
  dependencies: [client_data_dep, client_memory_cache_dep, striping, rpc, auth_rpc, activity, host_counters])
