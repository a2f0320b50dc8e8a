# Helpers for the tests of mounts with the option snapshot. Source this after test/cluster/lib.sh.
# shellcheck shell=bash disable=SC2154

# mount_snapshot PATH DIRECTORY [OPTIONS]: PATH starts at the root of the file system.
mount_snapshot() {
  local options=snapshot,log_file=$WORK/${2##*/}.log
  if cluster_has network; then options+=,nolocal_reads; fi
  mkdir -p "$2"
  "$build/src/fuse_client/trainfs-client" -o "$options,${3:-}" "$(cluster_source)$1" "$2" || return
  at_exit+=("umount -ql $2")
}

# mounts_of DIRECTORY NAME: how many mounts keep that snapshot.
mounts_of() {
  "$tfs" snapshot list --json "$1" | /usr/bin/python3 -c '
import json, sys
print(*[each["mounts"] for each in json.load(sys.stdin) if each["name"] == sys.argv[1]])' "$2"
}

# freeze_client MOUNT: as `freeze`.
freeze_client() {
  frozen=$(mount_detail "$1" client_pid)
  at_exit=(thaw "${at_exit[@]}")
  kill -STOP "$frozen"
  until_true 60 stands_still "$frozen"
}

# drop_pages DIRECTORY: of all files in it.
drop_pages() { find "$1" -type f -exec dd if={} iflag=nocache count=0 status=none \;; }
