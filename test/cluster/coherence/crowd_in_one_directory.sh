# Many mounts change one directory or one file at the same moment, as the ranks of a checkpoint do. All succeed and see each
# other's changes, none is evicted, and the number of recalls per mount does not grow with the number of mounts.
. "$ROOT/test/cluster/lib.sh"
short_form_without all # It needs much CPU time.
cluster_keeps write-behind
nodes=$(by_form 12 128)
up_options=(--mdts 2 --metrics)
start_cluster 1
mounts=()
for node in $(seq "$nodes"); do
  mkdir "$WORK/node$node"
  mount_by_hand spin_us=0 "$WORK/node$node"
  mounts+=("$WORK/node$node")
done

metric() { # NAME: its sum over all MDTs
  minicluster status --json | python3 -c '
import json, sys, urllib.request
pages = [urllib.request.urlopen("http://%s/metrics" % node["metrics"], timeout=60).read().decode()
         for node in json.load(sys.stdin) if node["name"].startswith("md")]
print(sum(int(float(line.split()[-1])) for page in pages for line in page.splitlines() if line.startswith(sys.argv[1] + "{")))' "$1"
}
crowd() { python3 -m crowd "$1" "$2" "${mounts[@]}" || fail "scenario $1 in $2"; }

"$tfs" mkdir -i 0 "$mnt/plain"
for scenario in sharded subdirectories polling one_file; do crowd "$scenario" plain; done
recalls=$(metric trainfs_mds_recalls_total)
echo "$recalls recalls for $nodes mounts"
[ "$recalls" -gt 0 ] || fail "recalls are not counted"
# One recall per pair of mounts would be 128 per mount and mutation in the full form.
[ "$recalls" -le $((nodes * 250)) ] || fail "too many recalls"

mkdir -p "$mnt/striped/a/b"
"$tfs" mkdir -c 2 "$mnt/striped/a/b/step"
crowd sharded striped
evicted_nobody
