tfs_includes = [includes, include_directories('..')]

foreach folder : ['activity', 'backup', 'client', 'doctor', 'keys', 'locate', 'move', 'pack', 'rebalance', 'snapshot', 'tier']
  subdir(folder)
endforeach

# Everything but main(), so that tests can have it.
tfs_lib = static_library('tfs',
  'access/cluster.cc', 'access/config_client.cc', 'access/file_systems.cc', 'access/mds_connection.cc',
  'access/mount_attributes.cc', 'access/mounts.cc', 'access/replicas_client.cc', 'access/relay_client.cc',
  'admin/changelog.cc', 'admin/changelog_client.cc', 'admin/changelog_format.cc', 'admin/fsck.cc', 'admin/mds.cc',
  'admin/parameters.cc', 'admin/pool.cc',
  'cli/command.cc', 'cli/durations.cc', 'cli/json_text.cc', 'cli/ost_names.cc', 'cli/progress.cc', 'cli/sizes.cc',
  'cli/tree_walk.cc', 'cli/plain_text.cc',
  'find/find.cc', 'find/find_format.cc', 'find/find_query.cc', 'find/find_tests.cc', 'find/path2fid.cc',
  'layout/directory_names.cc', 'layout/fid.cc', 'layout/getdirstripe.cc', 'layout/getstripe.cc',
  'layout/getstripe_options.cc', 'layout/layout_format.cc', 'layout/layout_xattr.cc', 'layout/migrate.cc',
  'layout/mkdir.cc', 'layout/setstripe.cc', 'layout/setstripe_options.cc',
  'quota/project.cc', 'quota/project_options.cc', 'quota/quota.cc', 'quota/quota_client.cc', 'quota/quota_format.cc',
  'quota/quota_owner.cc', 'quota/setquota.cc', 'quota/setquota_options.cc',
  'status/check.cc', 'status/df.cc', 'status/df_format.cc', 'status/features.cc', 'status/server_stats.cc',
  'status/stats.cc', 'status/stats_format.cc', 'status/stats_text.cc', 'status/targets.cc',
  'admin/ost.cc', 'admin/ost_drain.cc', 'access/drain_client.cc',
  'admin/upgrade.cc', 'admin/upgrade_client.cc',
  'access/survey.cc', 'admin/clients.cc', 'status/diagnosis.cc', 'status/health.cc', 'status/key_health.cc',
  'access/source_identity.cc', 'access/key_choice.cc',
  'access/chains.cc', 'access/cluster_cache.cc', 'access/ost_admin_client.cc', 'admin/chain.cc', 'admin/scrub.cc',
  'status/replication.cc',
  'cache/cache.cc', 'cache/cache_job.cc', 'cache/cache_status.cc', 'cache/parallel_walk.cc', 'cache/warmup.cc',
  'cli/input_text.cc', 'cli/lfs_gaps.cc', 'layout/layout_yaml.cc', 'layout/yaml_tree.cc',
  'find/file_details.cc', 'find/find_details.cc', 'find/find_printf.cc', 'find/find_times.cc',
  'lustre/data_version.cc', 'lustre/getname.cc',
  'cli/html.cc', 'cli/table.cc', 'status/health_report.cc', 'status/backup_health.cc', 'status/clock_health.cc',
  tfs_backup_sources, tfs_snapshot_sources,
  tfs_activity_sources, tfs_client_sources, tfs_doctor_sources,
  tfs_keys_sources, tfs_locate_sources, tfs_move_sources, tfs_pack_sources, tfs_rebalance_sources, tfs_tier_sources,
  cpp_pch: '../../src/pch/with_json.h', include_directories: tfs_includes,
  dependencies: [striping, tiering, activity, backup, subprocess, base, rpc, auth_rpc, dependencies['nlohmann_json'],
    dependencies['libxxhash'], dependencies['yaml-0.1'], dependencies['liblz4'], dependencies['libzstd']],
  override_options: 'unity=off')
tfs_dep = declare_dependency(link_with: tfs_lib, include_directories: tfs_includes,
  dependencies: [striping, tiering, activity, backup, subprocess, base, rpc, auth_rpc, dependencies['nlohmann_json']])
tfs = executable('tfs', 'main.cc', include_directories: includes, dependencies: [build_commit, tfs_dep],
  cpp_args: '-DTRAINFS_VERSION="@0@"'.format(meson.project_version()), install: true)
