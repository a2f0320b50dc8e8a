# The leader's queue with real agents: a few reads prefetch nothing, a shuffled epoch prefetches the rest, more blocked
# readers than a session has requests delay nothing else, and the tasks of a killed agent go to another.
# Full only: the S3 server takes several seconds to start.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
in_own_network "$0"
cluster_without mds-replicas copies # The metrics are those of one leader.
start_bucket_server
up_options=(--metrics)
start_cluster 2 "$mnt" "$WORK/other"

for class in $(seq 20); do
  mkdir -p "tree/train/$class"
  for image in $(seq 20); do echo "train/$class/$image" >"tree/train/$class/$image"; done
done
mkdir tree/flat
for file in $(seq 300); do echo "flat/$file" >"tree/flat/$file"; done
put_tree "" tree
start_agent
"$tfs" bucket link "$mnt/data" corpus
cd "$mnt/data"

counted() { metric mds0 "trainfs_mds_bucket_$1"; }
has_counted() { [ "$(counted "$1")" -ge "$2" ]; }
is_drained() { [ "$(counted tasks)" = 0 ]; }

s3_reset
for image in 1 2 3; do expect train/1/$image cat train/1/$image; done
expect 0 counted prefetches_total
expect 3 s3_count get

mapfile -t images < <(find train -type f | shuf)
# The first 150 reads earn the credit for most files. The reader waits, so that it cannot overtake the leader.
cat "${images[@]:0:150}" >/dev/null
until_true 60 has_counted prefetches_total 200
expect "$(printf '%s\n' "${images[@]}")" cat "${images[@]}"
expect_soon 400 counted restored_files_total
expect 400 s3_count get

s3_fault hold kind=get
python3 - <<'PYTHON' &
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

names = [f"flat/{number}" for number in range(1, 301)]
with ThreadPoolExecutor(len(names)) as pool:
    assert list(pool.map(lambda name: Path(name).read_text().strip(), names)) == names
PYTHON
readers=$!
until_true 60 has_counted blocked_files 257
touch "$WORK/other/data/flat/new"
expect 301 eval 'ls flat | wc -l'
start_agent 1
kill_agent 0
s3_clear
wait $readers || fail "a reader failed after its agent was killed"
until_true 60 is_drained
expect 700 counted restored_files_total
expect 0 counted task_failures_total
cd "$WORK"
