# mount.trainfs exits as mount(8) defines: 1 for a wrong invocation or missing permissions, 32 for a failed mount.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all
start_cluster 1
helper=$build/tools/mount.trainfs there=$WORK/there
mkdir "$there"
at_exit+=("umount -q $there")
exits() { # STATUS COMMAND...
  local status=0
  timeout 60 "${@:2}" >"$WORK/said" 2>&1 || status=$?
  [ $status = "$1" ] || fail "${*:2}: status $status, not $1: $(cat "$WORK/said")"
}
exits 1 "$helper" "$there"
exits 1 "$helper" nonsense "$there"
exits 1 "$helper" -o nonsense "$(mds_address):/trainfs" "$there"
exits 32 "$helper" -o connect_timeout=1 127.0.0.1:1:/trainfs "$there"
exits 32 "$helper" "$(mds_address):/otherfs" "$there"
exits 32 "$helper" "$(mds_address):/trainfs/missing" "$there"
exits 32 "$helper" -o remount,ro "$(mds_address):/trainfs" "$there"
exits 0 "$helper" -f 127.0.0.1:1:/trainfs "$there"
exits 0 "$helper" "$(mds_address):/trainfs" "$there"
mountpoint -q "$there" || fail "nothing is mounted"
