# When one member is full, writes fail with ENOSPC before the copies diverge. Removing a file frees the space.
# Full only: it writes 1.5 GB.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
mkdir -p "$cluster/ost2"
mount -t tmpfs -o size=256m trainfs-small "$cluster/ost2" || skip "no tmpfs can be mounted"
after_stop+=("umount -l $cluster/ost2")
start_racks 3
put 1M kept
head -c 300M /dev/urandom >"$WORK/pattern"

for head in 0 2; do
  echo "-- the head is ost$head"
  until_true 60 "$tfs" setstripe -i $head "$mnt/large"
  ! LC_ALL=C dd if="$WORK/pattern" of="$mnt/large" bs=1M conv=notrunc,fsync 2>"$WORK/error" || fail "300 MiB fit into 256"
  grep -q "No space left on device" "$WORK/error" || fail "not ENOSPC: $(cat "$WORK/error")"
  written=$(awk '/ copied, / { print $1 }' "$WORK/error")
  ((written >= 128 << 20)) || fail "only $written bytes fit into 256 MiB"
  await_settled
  await_equal_replicas 3
  expect 0 metric ost2 trainfs_ost_resignations_total
  all_reads_back
  cmp -n "$written" "$WORK/pattern" "$mnt/large" || fail "acknowledged writes are lost"

  rm "$mnt/large"
  is_writable() { dd if="$WORK/model/kept" of="$mnt/kept" bs=1M conv=notrunc,fsync status=none 2>/dev/null; }
  until_true 60 is_writable
  await_healthy
done
