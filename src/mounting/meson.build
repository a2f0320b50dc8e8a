# What mount.trainfs, the client and tfs share about mounts that are not there yet.
mounting_lib = static_library('mounting', 'fstab.cc', 'mount_guard.cc', 'waiting_mounts.cc',
  dependencies: base, override_options: 'optimization=1')
mounting = declare_dependency(link_with: mounting_lib, dependencies: base)
