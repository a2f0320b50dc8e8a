# Takes the place of the C library's calls that change files, so all of it has to be in the program.
# disk_interposer.cc must be a unit of its own, because it undefines _FILE_OFFSET_BITS.
recorded_disk = declare_dependency(link_whole: static_library('recorded_disk',
  '../lib/cpp/disk_interposer.cc', '../lib/cpp/disk_recorder.cc',
  include_directories: [includes, include_directories('..')], override_options: separate_test_options))

# One directory and one program per module; each is a meson test of the suite 'unit'.
foreach module : ['base', 'striping', 'parity', 'mds', 'mds_store', 'mds_server', 'oss', 'client', 'fuse_client', 'tfs', 'tools',
                  'locate', 'manager', 'tiering', 'auth', 'access', 'keys', 'monitoring', 'backup', 'library']
  subdir(module)
endforeach
