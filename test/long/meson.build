# The offline loader of large_mdt.py. It is not installed.
fill_mdt = executable('fill-mdt', 'fill_mdt.cc', include_directories: includes,
  dependencies: [allocator, mds_core_dep], override_options: ['optimization=2', 'unity=off'], build_by_default: false)
