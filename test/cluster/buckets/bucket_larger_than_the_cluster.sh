# Two mounts each make a shuffled pass over twice as much data as fits into three copies. They read the right bytes, each
# file is downloaded about once in a pass, and the files that are only in the cluster stay.
# Full only: it waits for the OSTs' reports of their space, and for files to become cold.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
start_bucket_server
keep_in_memory "$cluster"
for ost in "$cluster"/ost{0..2}; do
  mkdir "$ost"
  mount -t tmpfs -o size=64m trainfs-small "$ost" || skip "no tmpfs can be mounted"
  after_stop+=("umount -l $ost")
done
start_cluster 3 "$mnt" "$WORK/other"
seeded
data=$mnt/data
mkdir shards
for i in {10..41}; do head -c 4M /dev/urandom >"shards/$i"; done
put_tree shards/ shards
put_object changed shards/10
"$tfs" set_param bucket-prefetch=off "$mnt" # A part of a shuffled pass can be in order, and the limits below are exact.
start_agent 0
start_agent 1
"$tfs" bucket link "$data" corpus
cp shards/10 changed
echo more | tee -a changed >>"$data/changed"
head -c 2M /dev/urandom | tee own >"$data/own"
sync "$data"/{changed,own}

# An agent learns that the OSTs are full from a failed write, which wastes its downloads in flight: at most one for each reader.
# The first pass needs all files. At most half of them are still there when the second begins.
readers=4 agents=2 least=32
most=$((32 + readers * agents))
for top in "$mnt" "$WORK/other"; do
  s3_reset
  printf '%s\n' {10..41} | shuf --random-source=<(yes "$seed $top") | xargs -P $readers -I{} cmp shards/{} "$top/data/shards/{}"
  downloads=$(s3_count get) released=$(released_files "$data")
  echo "$top: $downloads downloads and $released released files after $SECONDS s"
  ((downloads >= least && downloads <= most)) || fail "a pass over 32 files has made $downloads downloads: $(s3_keys get)"
  ((released >= 16)) || fail "only $released files are released"
  least=16
done
cmp changed "$WORK/other/data/changed"
cmp own "$WORK/other/data/own"
expect 0 s3_count get changed
"$tfs" fsck "$mnt"
