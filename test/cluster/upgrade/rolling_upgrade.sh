# The procedure of docs/operators/upgrades.md from the first release, under load, with three replicas and two MDTs: every mix of
# old and new programs works, a rollback works, `tfs upgrade` names each old program, and afterwards they are refused.
# Full only: it builds and runs the first release
# Release: 896d7b4
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # The first release has no copies, keys or manager.
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
need_release 896d7b4

old_mount=$WORK/old
up_options=(--mds 3 --mdts 2)
old start_cluster 2 "$old_mount"
minicluster up --mount "$mnt" >/dev/null
source=$(mount_source)

declare -A loads
start_load() { # NAME MOUNT MDT
  until_true 60 "$tfs" mkdir -i "$3" "$2/$1"
  "$tfs" setstripe -c 2 -S 64K "$2/$1"
  python3 "$ROOT/test/lib/workloads/steady_load.py" "$2/$1" "$WORK/$1.stop" &
  loads[$1]=$!
  at_exit+=("touch $WORK/$1.stop")
}
stop_load() {
  touch "$WORK/$1.stop"
  wait "${loads[$1]}" || fail "the load $1 failed"
  unset "loads[$1]"
}
rounds() { cat "$WORK/$1.stop.rounds" 2>/dev/null || echo 0; }
has_passed() { kill -0 "${loads[$1]}" || fail "the load $1 failed"; [ "$(rounds "$1")" -gt "$2" ]; }

# The loads make progress, and each mount sees what the other writes.
all_goes_on() {
  local name
  for name in "${!loads[@]}"; do until_true 60 has_passed "$name" $(($(rounds "$name") + 3)); done
  [ -d "$old_mount/old0" ] || return 0
  head -c 200K /dev/urandom | tee data >"$old_mount/shared"
  cmp data "$mnt/shared"
  head -c 100K /dev/urandom | tee data >"$mnt/shared"
  cmp data "$old_mount/shared"
}
step() { echo "-- $*"; roll "$@"; all_goes_on; }

start_load old0 "$old_mount" 0
start_load old1 "$old_mount" 1
start_load new0 "$mnt" 0
start_load new1 "$mnt" 1
all_goes_on
fails_with "supports only feature level 0; restart this MDS" "$tfs" upgrade "$source"

# A new OSS under old MDSs; then an old leader with a new follower, and the other way round.
step new ost0
step new mds1
lead mds0
all_goes_on
lead mds1
all_goes_on
until_true 60 status_names "ost trainfs-OST0001 supports only feature level 0"
step new mds0 mds2 mdt1
step new ost1

# The new mkfs adds a replica and an MDT without ending the chance to roll back.
replica=$(address_of mds2)
until_true 60 "$tfs" mds remove "$replica" "$source"
minicluster stop mds2
"$build/tools/mkfs.trainfs" --fsname=trainfs --mdt --replica --reformat "$cluster/mds2" >/dev/null
minicluster start mds2
until_true 60 "$tfs" mds add "$replica" "$source"
minicluster up --mdts 3 >/dev/null
start_load new2 "$mnt" 2
fails_with "$old_mount supports only feature level 0; unmount it" "$tfs" upgrade "$mnt"
until_true 60 levels_are "0/0 0/0 0/0"

echo "-- rollback, also after a crash"
minicluster kill mdt1
old minicluster start mdt1
step old mds0 mds1 mds2 mdt2 ost0 ost1
step new mds0 mds1 mds2 mdt1 mdt2 ost0 ost1

stop_load old0
stop_load old1
minicluster stop client0
"$tfs" upgrade "$mnt"
until_true 60 levels_are "$newest $newest $newest"
all_goes_on

echo "-- old programs are refused"
fails_with "it speaks version $((4 + ${newest#*/})) of the protocol, not 4" old minicluster start client0
fails_with "another version of the protocol" "$old_build/tools/tfs/tfs" mds status "$source"
minicluster kill mdt1 # Its last checkpoint may be older than the floor.
fails_with "newer" timeout "$(scaled 60)" "$old_build/src/mds/trainfs-mds" --listen=127.0.0.1:0 "$cluster/mdt1"
minicluster start mdt1
minicluster stop mds2
fails_with "newer format" old minicluster start mds2
minicluster start mds2
minicluster stop ost1
timeout "$(scaled 120)" "$old_build/src/oss/trainfs-oss" --data-listen=127.0.0.1:0 --workers=1 "$cluster/ost1" >old_oss 2>&1 &
old_oss=$!
until_true 60 grep -q "another version of the protocol" old_oss
kill $old_oss
wait $old_oss || true
minicluster start ost1
all_goes_on

for name in new0 new1 new2; do stop_load $name; done
until_true 60 "$tfs" fsck "$mnt"
