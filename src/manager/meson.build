subdir('monitor')
subdir('tiering')

# The decisions: no event loop and no client.
manager_planning_lib = static_library('manager_planning',
  'core/ost_limits.cc', 'core/source.cc', 'space/balancer.cc', 'space/candidates.cc',
  dependencies: [striping, base])
manager_planning_dep = declare_dependency(link_with: manager_planning_lib, dependencies: [striping, base])

manager_monitor_needs = [admin, subprocess, metrics, server_process, dependency('threads')]
manager_monitor_dep = declare_dependency(dependencies: manager_monitor_needs,
  link_with: static_library('manager_monitor', manager_monitor_sources, 'core/stop_signal.cc',
    dependencies: manager_monitor_needs, override_options: unoptimized))

trainfs_manager = executable('trainfs-manager',
  'core/active_term.cc', 'core/cluster.cc', 'core/lease_loop.cc', 'core/move_queue.cc', 'core/movers.cc',
  'backup_schedule.cc', 'main.cc', 'snapshot_policy.cc', 'tfs_runs.cc', manager_tiering_sources,
  'space/drain_policy.cc', 'space/file_scan.cc', 'space/group_moves.cc', 'space/rebalance_policy.cc',
  'space/member_moves.cc', 'space/running_job.cc',
  dependencies: [manager_planning_dep, manager_monitor_dep, client_core_dep, tiering, reserved_port, build_commit],
  install: true, install_dir: get_option('sbindir'))
