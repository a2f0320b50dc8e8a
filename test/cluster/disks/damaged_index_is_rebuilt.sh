# A running OSS rebuilds a damaged index. Its replicas recover by themselves, without a copy of their data. Single copies that have
# lost their checksums give EIO until they are overwritten or the operator accepts them.
# Sanitized: the index is read, written and reopened while it is damaged
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
cluster_without mds-replicas manager # Only an OSS fails.
start_racks 3
create() { # COPIES NAME
  until_true 60 "$tfs" setstripe --copies "$1" -c 1 -i 0 "$mnt/$2"
  put_at 0 192K "$2"
}
create 3 replicated
for name in accepted overwritten; do create 1 $name; done
await_settled

freeze ost0
python3 -m replicas corrupt-record "$(replicas_of "$mnt/accepted")" checksum
thaw
is_rebuilt() { reads_back replicated && grep -q "rebuilt the damaged index.* 3 objects" "$cluster/log/ost0.log"; }
"$tfs" scrub start 0 "$mnt"
until_true 60 is_rebuilt
reports_corruption() { grep -q "2 corrupt" <("$tfs" health "$mnt" || true); }
until_true 120 reports_corruption
expect 0 metric ost0 trainfs_ost_resync_received_bytes_total
fails_with "Input/output error" dd if="$mnt/accepted" of=/dev/null bs=1M iflag=direct
put 100K overwritten
reads_back overwritten

minicluster stop ost0
start_with ost0 --recompute-checksums
until_true 60 "$tfs" scrub start --wait "$mnt"
await_healthy

echo "-- a crashed head whose disk has cut open objects: one that was synced, and one that only a majority can defend"
create 2 synced
"$tfs" setstripe --copies 3 -c 1 -i 0 "$mnt/unsynced"
cp "$WORK"/model/{synced,unsynced}
# dd would sync after a write that is shorter than its block size.
for name in synced unsynced; do dd if="$WORK/model/$name" of="$mnt/$name" bs=192K oflag=direct conv=notrunc status=none; done
replicas=("$(replicas_of "$mnt/synced" ost0)" "$(replicas_of "$mnt/unsynced" ost0)")
minicluster kill ost0
truncate -s 70000 "${replicas[@]}"
minicluster start ost0
all_reads_back
until_true 60 "$tfs" scrub start --wait "$mnt"
for replica in "${replicas[@]}"; do until_true 60 cmp -s "$replica" "$WORK/model/synced"; done

echo "-- the same, if the other copy cannot deliver one block of the missing end"
create 2 rotten
dd if="$WORK/model/rotten" of="$mnt/rotten" bs=192K oflag=direct conv=notrunc status=none
cut_copy=$(replicas_of "$mnt/rotten" ost0) other_copy=$(replicas_of "$mnt/rotten" 'ost[12]')
minicluster kill ost0
truncate -s 64K "$cut_copy"
flip_bit "$other_copy" 70000
minicluster start ost0
fails_with "Input/output error" dd if="$mnt/rotten" of=/dev/null bs=1M iflag=direct
cmp -i 128K "$other_copy" "$WORK/model/rotten"
rm "$mnt/rotten"
until_true 60 test ! -e "$other_copy"
