# A rebuild that does not fit stops at the OST's reserve, so jobs can still write there. tfs health says why it waits.
# It continues by itself when there is space.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
cluster_without manager # It would move data off the full OST.
for name in ost0 ost1 ost2; do
  mkdir -p "$cluster/$name"
  mount -t tmpfs -o size=200m trainfs-small "$cluster/$name" || skip "no tmpfs can be mounted"
  after_stop+=("umount -l $cluster/$name")
done
reserve_kib=$((10 << 10))
start_racks 3
until_true 60 "$tfs" setstripe --copies 2 -c 1 -i 0 "$mnt/large"
put_at 0 16M large
await_settled
source_ost=$(osts_of "$mnt/large" | tail -n 1)
target=$((3 - source_ost))
available_kib() { df -k --output=avail "$cluster/ost$target" | tail -n 1; }
fallocate -l "$(($(available_kib) - reserve_kib - 4096))K" "$cluster/ost$target/ballast"

echo "-- the rebuild waits"
minicluster stop ost0
"$tfs" set_param rebuild-after=1s "$mnt"
waits_for_space() { [[ $("$tfs" health "$mnt" || true) == *"a rebuild waits for free space on OST $target"* ]]; }
until_true 60 waits_for_space
until_true 60 grep -q "the rebuild waits for free space" "$cluster/log/ost$target.log"
# Each retry replaces the OST's chain table, which needs space too.
left_kib=$(available_kib)
((left_kib >= reserve_kib + 64)) || fail "the rebuild has left only $left_kib KiB"
"$tfs" setstripe --copies 2 -c 1 -i $target "$mnt/small"
put_at 0 100K small

echo "-- it continues"
rm "$cluster/ost$target/ballast"
await_equal_replicas 2 --without ost0
all_reads_back
