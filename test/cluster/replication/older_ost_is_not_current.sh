# An OST that was rolled back to a backup, or wiped and replaced, is never taken for current: it gets all data again.
# Full only: it waits for leases to end and for objects to settle.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
start_racks 3
for name in overwritten truncated removed same; do
  "$tfs" setstripe -i 0 "$mnt/$name"
  put_at 0 1M $name
done
await_settled
minicluster stop ost0
cp -a "$cluster/ost0" "$WORK/backup"
minicluster start ost0
await_healthy

# All members get these changes, so no member remembers that ost0 lacks them.
put_at 100000 500K overwritten
truncate -s 1000 "$mnt/truncated" "$WORK/model/truncated"
rm "$mnt/removed" "$WORK/model/removed"
put 1M new
await_equal_replicas 3
await_settled

ost0_is_current() {
  await_healthy
  await_equal_replicas 3
  await_settled
  for name in ost1 ost2; do minicluster kill $name; done
  all_reads_back
  for name in ost1 ost2; do minicluster start $name; done
  await_healthy
}

echo "-- rolled back"
minicluster stop ost0
rm -r "$cluster/ost0"
mv "$WORK/backup" "$cluster/ost0"
start_with ost0 --accept-older-copy
all_reads_back
ost0_is_current

echo "-- wiped and replaced"
minicluster kill ost0
rm -r "$cluster/ost0"
await_degraded
minicluster replace ost0
all_reads_back
ost0_is_current
