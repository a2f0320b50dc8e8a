# tfs bucket load refuses a tree that exceeds the free space, and with --force does not claim that it is loaded.
# With --force, a tree that fits replaces files that were loaded moments ago.
# Full only: it fills an OST.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
cluster_without all # Its only OST is small.
start_bucket_server
mkdir -p "$cluster/ost0"
mount -t tmpfs -o size=128m trainfs-small "$cluster/ost0" || skip "no tmpfs can be mounted"
after_stop+=("umount -l $cluster/ost0")
start_cluster 1
fill_bucket "" 40 $((4 << 20))
start_agent
"$tfs" bucket link -q "$mnt/data" corpus
says 28 "160.0 MiB needed.*nothing was loaded" bucket load "$mnt/data"
says 28 "160.0 MiB needed.*nothing was loaded" bucket unlink --load "$mnt/data"
expect 0 s3_count get
expect "10 True" fields "files complete" bucket load "$mnt/data/d000/f00000"?
says 28 "it does not fit: the agents have released" bucket load --force "$mnt/data"
fill_bucket next/ 12 $((4 << 20))
"$tfs" bucket refresh -q "$mnt/data"
expect "12 True" fields "files complete" bucket load --force "$mnt/data/next"
