# servers.sh COMMAND...: runs it in a new network namespace that has an S3 server, its proxy and a cluster.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0" "$@"
cluster_without tmpfs # The peers' caches are on the disk too.
start_bucket_server
start_cluster 3
await_bucket_server
TRAINFS_KEY=$cluster/keys/admin.key "$tfs" health --wait 60 "$mnt" >"$WORK/health" || cat "$WORK/health" >&2

BENCH_SOURCE=$(cluster_source)
BENCH_TABLE=$(bucket_table '{name}' '{url}')
export BENCH_SOURCE BENCH_TABLE BENCH_BUCKET=$s3_bucket BENCH_PROXY=$s3_proxy BENCH_S3_PIDS="$s3_pid $s3_proxy_pid"
export PYTHONPATH=$ROOT/python:$ROOT/test/bench/datasets:$PYTHONPATH TRAINFS_LIBRARY=$build/src/library/libtrainfs.so.1
"$@"
