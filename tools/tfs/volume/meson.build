# Apart from the other sources of tfs, so that the names of the client library do not meet theirs.
tfs_volume_lib = static_library('tfs_volume', 'volume.cc', include_directories: tfs_includes,
  dependencies: [admin, library_dep], override_options: unoptimized)
