# The simulated nodes of tools/loadgen. Not installed. All sources form one unity file.
trainfs_load = executable('trainfs-load',
  'base/chain_routes.cc', 'base/dialer.cc', 'base/simulation.cc', 'base/traffic_meter.cc',
  'storage/mock_oss.cc', 'storage/mock_ost.cc', 'storage/mock_storage.cc',
  'activity_reporter.cc', 'bulk_client.cc', 'epoch_dataset.cc', 'light_client.cc', 'light_session.cc', 'main.cc',
  'metadata_cache.cc', 'scenarios.cc', 'workloads.cc',
  include_directories: [includes, include_directories('..')], dependencies: [allocator, client_core_dep, oss_control],
  override_options: 'unity_size=32', build_by_default: false)
