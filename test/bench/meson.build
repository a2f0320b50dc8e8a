# ninja -C build test/bench/micro; a short run of it is part of test/cluster/admin/bench.sh.
micro = executable('micro', 'micro.cc', include_directories: includes,
  dependencies: [mds_core_dep, striping, base, dependencies['benchmark']], override_options: ['optimization=2', 'unity=off'])
executable('parity-codec', 'parity_codec.cc', dependencies: [parity, dependencies['benchmark']],
  override_options: ['optimization=2', 'unity=off'])
