# All workers of all copies serve an object that many clients read. A library process has one connection to each OSS, for
# reads and writes, and keeps it. tfs doctor names a hot file in a snapshot, and its command spreads the file over all OSTs.
# Full only: it starts 24 workers, and a diagnosis watches the load for five seconds
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
. "$ROOT/test/lib/harness/upgrades.sh"
in_own_network "$0"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
cluster_without mds-replicas manager # The test counts all connections that are opened.
up_options=(--metrics)
start_cluster 6

minicluster stop ost
python3 -c '
import json, pathlib, sys
path = pathlib.Path(sys.argv[1])
plan = json.loads(path.read_text())
for node in plan["nodes"].values():
    if node["kind"] == "ost":
        node |= {"workers": 4, "port": 2000 + 4 * node["index"]}
path.write_text(json.dumps(plan))' "$cluster/minicluster.json"
minicluster start ost
for name in b c; do minicluster mount "$WORK/$name"; done

mkdir "$mnt/models"
"$tfs" setstripe -E 64M -c 1 -E -1 -c 2 "$mnt/models/a model"
head -c 72M /dev/urandom >"$WORK/model"
dd if="$WORK/model" of="$mnt/models/a model" bs=1M conv=notrunc,fsync status=none
"$tfs" snapshot create "$mnt/models" first

MDS=$(mds_address) CLUSTER=$cluster /usr/bin/python3 "$ROOT/test/cluster/scale/hot_file.py" "$mnt" "$WORK/b" "$WORK/c"
evicted_nobody
