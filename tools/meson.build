mkfs_trainfs = executable('mkfs.trainfs', 'mkfs/mkfs_trainfs.cc', 'mkfs/key_files.cc', 'mkfs/device_format.cc',
  'mkfs/device_samples.cc', include_directories: includes,
  dependencies: [build_commit, mds_core_dep, base, rpc, devices], override_options: unoptimized,
  install: true, install_dir: get_option('sbindir'))

# Where the distributions have completions. Debian's zsh looks for those of packages below /usr only.
bash_completions = get_option('datadir') / 'bash-completion' / 'completions'
zsh_completions = get_option('datadir') / 'zsh' / (get_option('prefix') == '/usr' ? 'vendor-completions' : 'site-functions')
subdir('tfs')
install_data('completion/tfs.bash', rename: 'tfs', install_dir: bash_completions)
# Installed it finds the programs of the system, in the checkout those in build/.
install_data('minicluster', rename: 'trainfs-minicluster', install_dir: get_option('bindir'),
  install_mode: 'rwxr-xr-x')
# It looks for these modules in ../share/trainfs, so that an installation can be moved.
install_data('trainfs_minicluster/__init__.py', 'trainfs_minicluster/arguments.py', 'trainfs_minicluster/export.py',
  'trainfs_minicluster/machine.py', 'trainfs_minicluster/proc.py', 'trainfs_minicluster/programs.py',
  install_dir: 'share/trainfs/trainfs_minicluster')
install_data('completion/minicluster.bash', rename: 'trainfs-minicluster', install_dir: bash_completions)
install_data('completion/programs.bash', rename: 'mkfs.trainfs', install_dir: bash_completions)
foreach program : ['trainfs-mds', 'trainfs-oss'] # bash looks for a file of the program's name
  install_symlink(program, pointing_to: 'mkfs.trainfs', install_dir: bash_completions)
endforeach
install_data('completion/_tfs', 'completion/_trainfs', 'completion/_trainfs-minicluster', install_dir: zsh_completions)

# mount(8) looks for helpers nowhere but in /sbin, whatever the prefix is.
mount_trainfs = executable('mount.trainfs', 'mount/client_process.cc', 'mount/retry_options.cc',
  'mount/retrying_mount.cc', 'mount/mount_trainfs.cc', dependencies: [build_commit, mounting], override_options: unoptimized,
  cpp_args: ['-DTRAINFS_VERSION="@0@"'.format(meson.project_version()),
             '-DTRAINFS_CLIENT_INSTALLED="@0@"'.format(get_option('prefix') / get_option('sbindir') / 'trainfs-client')],
  install: true, install_dir: get_option('mount_helper_dir'))
# A mount has the type fuse.trainfs: for `mount -o remount`, mount(8) looks for a helper of that.
install_symlink('mount.fuse.trainfs', pointing_to: 'mount.trainfs', install_dir: get_option('mount_helper_dir'))
umount_trainfs = executable('umount.fuse.trainfs', 'mount/umount_trainfs.cc',
  dependencies: [build_commit, mounting, dependency('threads')], override_options: unoptimized,
  cpp_args: '-DTRAINFS_VERSION="@0@"'.format(meson.project_version()),
  install: true, install_dir: get_option('mount_helper_dir'))
