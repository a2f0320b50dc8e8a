# MDT0 is restored from a copy in which a member still serves, although it has missed changes since. If that OST stays
# down until MDT0 has dropped it, as the manual says, it gets all changes.
# Full only: it waits for leases to end and for objects to settle.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
start_racks 3
"$tfs" setstripe -i 0 "$mnt/file"
put_at 0 1M file
await_settled
minicluster stop mds0
cp -a "$cluster/mds0" "$WORK/backup"
minicluster start mds0
await_healthy

minicluster kill ost0
put_at 100000 500K file
await_settled

minicluster kill mds0
rm -r "$cluster/mds0"
mv "$WORK/backup" "$cluster/mds0"
start_with mds0 --force-new-cluster
is_dropped() { "$tfs" getstripe "$mnt/file" 2>/dev/null | grep 'ost: 0,.*state: offline' >/dev/null; }
until_true 60 is_dropped
put_at 0 1K other # the mount follows the new epochs

minicluster start ost0
await_healthy
await_equal_replicas 3
await_settled
for name in ost1 ost2; do minicluster kill $name; done
all_reads_back
