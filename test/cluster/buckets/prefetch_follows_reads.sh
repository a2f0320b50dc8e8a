# Prefetching stays in proportion to the reads, follows numbered shards, and can be turned off.
# Full only: the S3 server takes several seconds to start.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
start_bucket_server
start_cluster 3 "$mnt" "$WORK/other"
data=$mnt/data
for class in {1..8}; do fill_bucket "small/$class/" 50 100; done
fill_bucket shards/ 20 $((2 << 20))
start_agent
"$tfs" bucket link -q "$data" corpus
"$tfs" set_param heat-hour-ms=36000 "$mnt" # Clients report their reads within 0.1 s.
shards=("$data"/shards/d000/*)
await_idle() { expect_soon "0 0" fields "buckets.0.queued buckets.0.running" bucket status "$data"; }

echo "-- turned off"
"$tfs" set_param bucket-prefetch=off "$mnt"
s3_reset
cat "$data"/small/1/d000/f00004? "${shards[@]:15:4}" >/dev/null
await_idle
expect 390 released_files "$data/small"
expect 16 released_files "$data/shards"
"$tfs" set_param bucket-prefetch=default "$mnt"

echo "-- 32 small reads"
s3_reset
cat "$data"/small/*/d000/f00000{0..3} >/dev/null
await_idle
downloads=$(s3_count get)
echo "$downloads downloads"
((downloads > 32 && downloads <= 128)) || fail "32 reads have caused $downloads downloads"

echo "-- the headers of shards"
s3_reset
head -qc 100 "${shards[@]:0:3}" >/dev/null
expect_soon 11 released_files "$data/shards"
# Only heat reports show these reads, because the other mount never sees the files as released.
head -qc 100 "$WORK"/other/data/shards/d000/f00000{3,4} >/dev/null
expect_soon 7 released_files "$data/shards"
await_idle
expect $((9 * 2 << 20)) s3_count bytes
