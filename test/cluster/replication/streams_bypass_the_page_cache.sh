# With write-behind, no member of a chain caches a stream of full frames, even at the start of an object.
# The data survives a kill of the OSSs, and can be overwritten and extended.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
cluster_without tmpfs # It has nothing but the page cache.
dd if=/dev/zero of="$WORK/probe" bs=1M count=1 oflag=direct status=none || skip "$WORK has no O_DIRECT"
cached=$(fincore -nbo RES "$WORK/probe")
[ "$cached" -eq 0 ] || skip "$WORK caches direct writes"
start_racks 3
cluster_has copies || skip "the cluster has one copy"
cluster_has write-behind || skip "the cluster has no write-behind"

# The first writes may come before the client has a space grant.
is_streamed() {
  local objects cached
  rm -f "$mnt/file" && put 12M file && objects=$(replicas_of "$mnt/file") || return 1
  # shellcheck disable=SC2086 # one word for each file
  cached=$(fincore -nbo RES $objects | awk '{ sum += $1 } END { print sum }')
  echo "the members cache $cached bytes"
  [ "$cached" -lt $((9 << 20)) ]
}
until_true 60 is_streamed
reads_back file

put_at $((11 << 20)) 30M file
put_at 5000 3M file
minicluster kill ost
minicluster start ost
await_healthy
all_reads_back
await_equal_replicas 3
