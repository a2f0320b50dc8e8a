# The last copy of a chain loses its whole index. The steps of the manual bring its data back, and the empty members do not outvote it.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
cluster_without mds-replicas manager # Only the OSSs fail.
start_racks 3
until_true 60 "$tfs" setstripe --copies 3 -c 1 -i 0 "$mnt/file"
put_at 0 300K file
await_settled
for name in ost2 ost1 ost0; do minicluster stop $name; done
rm -r "$cluster"/ost[12] "$cluster/ost0/index/data.mdb" "$cluster/ost0/index/marks"
for index in 1 2; do "$tfs" ost lost $index "$mnt"; done
start_with ost0 --recompute-checksums
fails_with "tfs chain force" "$tfs" health "$mnt"
"$tfs" chain force --all --yes "$mnt"
for name in ost1 ost2; do minicluster replace $name; done
await_healthy
fails_with "is missing on" "$tfs" fsck "$mnt"
put_at 0 4K file
await_settled
await_equal_replicas 3
all_reads_back
