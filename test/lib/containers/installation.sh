# shellcheck shell=bash
# Lays out the programs under test as an installation does. Source this after lib.sh.
: "${build:?}" "${ROOT:?}"

install_into() { # PREFIX
  local file
  mkdir -p "$1"/{bin,sbin,share/trainfs}
  # No symbolic links: their targets may be hidden in a container.
  for file in src/{mds/trainfs-mds,oss/trainfs-oss,manager/trainfs-manager,fuse_client/trainfs-client} \
    tools/{mkfs,mount,umount.fuse}.trainfs; do
    link_or_copy "$build/$file" "$1/sbin"
  done
  link_or_copy "$build/tools/tfs/tfs" "$1/bin"
  cp "$ROOT/tools/minicluster" "$1/bin/trainfs-minicluster"
  mkdir "$1/share/trainfs/trainfs_minicluster"
  cp "$ROOT"/tools/trainfs_minicluster/*.py "$1/share/trainfs/trainfs_minicluster"
}
link_or_copy() { ln -L "$1" "$2" 2>/dev/null || cp "$1" "$2"; }
