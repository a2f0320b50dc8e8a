tfs_includes = [includes, include_directories('..')]

tfs_sources = []
tfs_per_file_sources = [] # These compute for each of millions of files, so they are optimized.
foreach folder : ['access', 'activity', 'admin', 'backup', 'bucket', 'cache', 'cli', 'client', 'doctor', 'du', 'find',
    'keys', 'layout', 'locate', 'lustre', 'move', 'pack', 'quota', 'rebalance', 'snapshot', 'status', 'tier', 'trash',
    'volume']
  subdir(folder)
endforeach
subdir('bench')

# Everything but main(), so that tests can have it.
tfs_lib = static_library('tfs', tfs_sources,
  include_directories: tfs_includes, dependencies: [engines, mounting, dependencies['yaml-0.1']], override_options: unoptimized)
tfs_per_file_lib = static_library('tfs_per_file', tfs_per_file_sources, include_directories: tfs_includes,
  dependencies: engines, override_options: 'optimization=1')
tfs_bench_lib = static_library('tfs_bench', tfs_bench_sources, include_directories: tfs_includes,
  dependencies: [engines, host_counters], override_options: unoptimized)
tfs_dep = declare_dependency(link_with: [tfs_bench_lib, tfs_lib, tfs_per_file_lib, tfs_volume_lib],
  include_directories: tfs_includes,
  dependencies: [engines, host_counters])
tfs = executable('tfs', 'main.cc', include_directories: includes, dependencies: [build_commit, tfs_dep],
  cpp_args: '-DTRAINFS_VERSION="@0@"'.format(meson.project_version()), override_options: unoptimized, install: true)
