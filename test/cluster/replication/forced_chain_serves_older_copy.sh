# A chain whose complete copies are all gone does not serve the remaining one until `tfs chain force` says so.
# Full only: it waits for several leases.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
start_racks 3
put 1M unchanged
put 1M overwritten
await_settled

minicluster kill ost2
dd if=/dev/urandom of="$mnt/overwritten" bs=1M count=1 conv=notrunc,fsync status=none
await_degraded
for name in ost0 ost1; do minicluster kill $name; done
for name in ost0 ost1; do
  rm -r "${cluster:?}/$name"
  minicluster replace $name
done
minicluster start ost2

is_unavailable() { { "$tfs" health "$mnt" || true; } | grep -q unavailable; }
until_true 60 is_unavailable
"$tfs" chain list "$mnt"
if "$tfs" chain force --all 2 "$mnt" </dev/null; then fail "a chain was forced without confirmation"; fi
is_unavailable || fail "a stale copy serves although it was not forced"

"$tfs" chain force --yes --all 2 "$mnt"
await_healthy
await_equal_replicas 3
all_reads_back # The model lacks the write that ost2 has missed.
put 1M overwritten
reads_back overwritten
"$tfs" fsck "$mnt"
