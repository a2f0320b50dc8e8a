# A bucket larger than the cluster can be read, the agents keep space free, and a blocked reader overtakes a load.
# Full only: it waits for the OSTs' reports of their space, and for files to become cold
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
cluster_without copies # The sizes below are for one copy.
start_bucket_server
keep_in_memory "$cluster"
for ost in "$cluster"/ost{0,1}; do
  mkdir "$ost"
  mount -t tmpfs -o size=48m trainfs-small "$ost" || skip "no tmpfs can be mounted"
  after_stop+=("umount -l $ost")
done
start_cluster 2
data=$mnt/data
used_at_most() { (($(df --output=pcent "$mnt" | tr -dc 0-9) <= $1)); }

mkdir shards
for i in {10..39}; do head -c 6M /dev/urandom >"shards/$i"; done
put_tree shards/ shards
put_object huge <(head -c 100M /dev/zero)
fill_bucket small/ 40 100
put_object urgent <(echo urgent)
agent_settings='high-watermark = 60' bucket_settings='requests = 4'
start_agent
"$tfs" bucket link "$data" corpus

echo "-- a reader overtakes a load"
s3_reset
s3_fault hold kind=get key=small/
"$tfs" bucket load "$data/small" &
expect_soon 4 s3_count held
expect urgent cat "$data/urgent"
expect 5 s3_count peak
s3_clear
wait $!

echo "-- twice as much data as space"
head -c 4M /dev/urandom | tee own >"$data/own"
printf '%s\n' {10..39} | xargs -P 3 -I{} cmp shards/{} "$data/shards/{}"
until_true 120 used_at_most 60
grep -q released <("$tfs" hsm_state "$data/shards/10") || fail "the coldest file is not released"
cmp own "$data/own"
cmp shards/10 "$data/shards/10"
fails_with "No space left" cat "$data/huge"
