# shellcheck shell=bash
# XFS file systems on loop devices, for scripts that have sourced test/cluster/lib.sh.

xfs_mounts=()

# mount_xfs DIRECTORY SIZE: mounts a new XFS of at least 300M until the script ends. Call it before start_cluster.
# The image has no name and the loop device detaches itself, so the unmount frees both.
mount_xfs() {
  local image
  command -v mkfs.xfs >/dev/null || skip "mkfs.xfs is not installed"
  image=$(mktemp -p "$WORK" xfs-XXXXXX.img)
  truncate -s "$2" "$image"
  mkfs.xfs -q "$image"
  mkdir -p "$1"
  if ((${#xfs_mounts[@]} == 0)); then
    trap unmount_xfs EXIT # start_cluster replaces this trap
    after_stop+=(unmount_xfs)
  fi
  mount -t xfs -o loop "$image" "$1" || skip "this machine cannot mount XFS on a loop device"
  xfs_mounts+=("$1")
  rm "$image"
}

unmount_xfs() {
  local directory
  for directory in "${xfs_mounts[@]}"; do umount -l "$directory"; done
  xfs_mounts=()
}

# leave_free DIRECTORY BYTES: fills the file system with DIRECTORY/filler until about BYTES are free.
leave_free() {
  touch "$1/filler"
  fallocate -o "$(stat -c %s "$1/filler")" -l $(($(stat -fc '%a * %S' "$1") - $2)) "$1/filler"
}

# fill_up DIRECTORY: takes the last free block, with DIRECTORY/filler and DIRECTORY/rest.
fill_up() {
  : >"$1/rest"
  leave_free "$1" 2000000
  ! dd if=/dev/zero of="$1/rest" bs=4k status=none 2>/dev/null || fail "$1 does not fill up"
  sync -f "$1"
}
