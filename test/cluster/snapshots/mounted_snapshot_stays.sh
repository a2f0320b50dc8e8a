# No command deletes a snapshot while it is mounted, also after a failover or an eviction, and its data can still move. A
# mount that has stayed away does not keep it, and then fails instead of showing what is left.
# Release: bcb6e09
# Sanitized: reads race with moves and with the loss of the pin.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
# shellcheck source=test/lib/harness/snapshot_mounts.sh
. "$ROOT/test/lib/harness/snapshot_mounts.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
# shellcheck source=test/lib/harness/pinned_pages.sh
. "$ROOT/test/lib/harness/pinned_pages.sh"
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
cluster_without manager # The script runs the schedule by hand.
short_form_without copies
up_options=(--mdts 2)
start_cluster 3
data=$mnt/data snap=$WORK/snap
"$tfs" mkdir -i 1 "$data"
"$tfs" mkdir -i 0 "$data/remote"
head -c 3M /dev/urandom >original
for name in warm cold remote/file; do cp original "$data/$name"; done
mkdir "$data/unseen"
touch "$data/unseen/file"
"$tfs" snapshot schedule "$data" --every 1h --keep 1 2>/dev/null
"$tfs" snapshot run "$data" >/dev/null
pinned=$(ls "$data/.snapshots")
mount_snapshot "/data/.snapshots/$pinned" "$snap"
is_kept() { fails_with "is mounted at $(hostname):$snap; unmount it first" "$tfs" snapshot delete "$data" "$pinned"; }

echo "-- a restart of all MDSs"
for node in $(servers | grep ^mds) mdt1; do
  set_run_by "$node" sh -c "exec \"\$0\" --client-term=$(scaled 2) \"\$@\"" # An eviction waits for the lease.
done
restart mds mdt1
expect 1 mounts_of "$data" "$pinned"

echo "-- commands"
is_kept
grep -q "complete and mounted at .*:$snap" <("$tfs" snapshot list "$data") || fail "the list does not show the mount"
if [ "$TRAINFS_FORM" = full ]; then
  need_release bcb6e09
  fails_with "busy" "$old_build/tools/tfs/tfs" snapshot delete "$data" "$pinned"
fi
for version in 1 2; do
  echo $version >"$data/version"
  "$tfs" snapshot run "$data" >said
  grep -q "^kept .*/$pinned, which is mounted at" said || fail "$(cat said)"
done
expect 2 count_lines . <(ls "$data/.snapshots")
"$tfs" snapshot unschedule "$data"

echo "-- a removal that unseals, and the mount of a subdirectory"
mkdir -p "$mnt/parent/sub"
echo kept >"$mnt/parent/sub/file"
"$tfs" snapshot create "$mnt/parent" v1 >/dev/null
mount_snapshot /parent/.snapshots/v1/sub "$WORK/sub"
fails_with "is mounted at $(hostname):$WORK/sub" "$tfs" rm -r --unseal "$mnt/parent/.snapshots"
expect kept cat "$WORK/sub/file"

echo "-- a dead mount keeps nothing"
kill -KILL "$(mount_detail "$WORK/sub" supervisor_pid)" "$(mount_detail "$WORK/sub" client_pid)"
if [ "$TRAINFS_FORM" = full ]; then
  "$tfs" set_param "evict-after=$(scaled 10)" "$mnt"
else
  "$tfs" clients evict "$(hostname):$WORK/sub" "$mnt" >/dev/null
fi

echo "-- its data moves under a reader, and the source changes"
pin_pages "$snap/warm"
(while [ ! -e moved ]; do cmp original <(dd if="$snap/remote/file" bs=1M iflag=direct status=none); done) &
reader=$!
python3 - "$snap/remote/file" <<'END' &
import os, sys
from trainfs import SharedBuffer
wanted, file = open("original", "rb").read(), os.open(sys.argv[1], os.O_RDONLY)
buffer = SharedBuffer(len(wanted))
while not os.path.exists("moved"):
    buffer.memory[:] = bytes(len(wanted))
    assert buffer.read(file, [(0, len(wanted), 0)]) == [len(wanted)] and bytes(buffer.memory) == wanted
END
shared_reader=$!
at_exit=("touch $WORK/moved" "${at_exit[@]}")
has_shared_reads() { (($(counter "$snap" shared_buffers.read_bytes) > 0)); }
until_true 60 has_shared_reads
for count in 2 1 3; do "$tfs" migrate -q -c $count -S 64K "$data/.snapshots/$pinned/"{warm,remote/file}; done
echo changed | dd of="$data/remote/file" conv=notrunc status=none
touch moved
wait $reader
wait $shared_reader
expect 0 mount_detail "$snap" crashes
reads=$(counter "$snap" request.read)
cmp original "$snap/warm"
expect "$reads" counter "$snap" request.read

expect_soon 0 mounts_of "$mnt/parent" v1
"$tfs" rm -r --unseal "$mnt/parent/.snapshots"
"$tfs" set_param evict-after=default "$mnt"

echo "-- an eviction"
"$tfs" clients evict "$(hostname):$snap" "$mnt" >/dev/null
drop_pages "$snap/remote"
cmp original "$snap/remote/file"
expect_soon 1 mounts_of "$data" "$pinned"
is_kept

echo "-- deleted while the mount was away"
exec 5<"$snap/cold"
stat "$snap/unseen" >/dev/null
freeze_client "$snap"
"$tfs" clients evict "$(hostname):$snap" "$mnt" >/dev/null
"$tfs" snapshot delete "$data" "$pinned"
echo changed | dd of="$data/cold" conv=notrunc,fsync status=none
thaw
fails_with "Input/output error" cat <&5
exec 5<&-
fails_with "Input/output error" ls "$snap/unseen"
fails_with "Input/output error" stat "$snap/unseen/file"
cmp original "$snap/warm"
fails_with "its snapshot is gone" "$tfs" check mount "$snap"
grep -q "the snapshot was deleted" "$WORK/snap.log" || fail "the client has not logged the loss"
umount "$snap"
