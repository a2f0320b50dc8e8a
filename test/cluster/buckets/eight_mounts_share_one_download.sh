# Eight mounts read one released file twice, at the same time. Two agents together download it once.
# Full only: the S3 server takes several seconds to start.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
mounts=("$mnt" "$WORK"/mnt{2..8})
start_bucket_server
start_cluster 3 "${mounts[@]}"
head -c 20M /dev/urandom >shard
put_object shard shard
start_agent 0
start_agent 1
"$tfs" bucket link "$mnt/data" corpus
has_opened() { grep -q /data/shard <(ls -l "/proc/$1/fd"); } # PID

s3_reset
s3_fault hold kind=get
readers=()
for each in "${mounts[@]}"; do
  cmp shard "$each/data/shard" &
  readers+=($!)
done
for reader in "${readers[@]}"; do until_true 60 has_opened "$reader"; done
expect_soon 3 s3_count held # ranges of 8 MiB
s3_clear
for reader in "${readers[@]}"; do wait "$reader"; done
for each in "${mounts[@]}"; do cmp shard <(dd if="$each/data/shard" iflag=direct bs=1M status=none); done
expect 3 s3_count get
expect_soon $((20 << 20)) s3_count bytes
