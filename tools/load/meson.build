# The simulated nodes of tools/loadgen. Not installed. All sources form one unity file.
trainfs_load = executable('trainfs-load',
  'bulk_client.cc', 'base/dialer.cc', 'light_client.cc', 'light_session.cc', 'main.cc', 'metadata_cache.cc', 'storage/mock_oss.cc',
  'scenarios.cc', 'base/simulation.cc', 'workloads.cc',
  include_directories: [includes, include_directories('..')], dependencies: [allocator, client_core_dep],
  override_options: 'unity_size=16', build_by_default: false)
