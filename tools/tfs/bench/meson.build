tfs_bench_sources = files('bench.cc', 'launch.cc', 'leader.cc', 'mount_probes.cc', 'plan.cc', 'rank_work.cc',
  'report.cc', 'results.cc', 'run_directory.cc', 'scratch_file.cc', 'server_probes.cc', 'supervision.cc', 'team.cc',
  'verdict.cc')
