# A stopped node keeps its port, also if its cluster is on a mount that only another mount namespace has, and
# after a cluster on another network was planned.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all
mkdir hidden
# shellcheck disable=SC2016 # The inner shell expands them.
unshare --mount bash -ec '
  mount -t tmpfs tmpfs hidden
  "$1" up hidden/cluster --osts 1 --no-manager >/dev/null
  "$1" down hidden/cluster >/dev/null
  cp hidden/cluster/minicluster.json plan
  exec sleep infinity' - "$ROOT/tools/minicluster" &
holder=$!
at_exit+=("kill $holder")
trap stop_cluster EXIT
until_true 60 test -s plan
port=$(python3 -c 'import json; print(json.load(open("plan"))["nodes"]["mds0"]["port"])')

fails_with "port $port belongs to another minicluster" minicluster up --osts 1 --port "$port"
if unshare --net true; then
  # shellcheck disable=SC2016 # The inner shell expands them.
  unshare --net bash -ec '
    ip link set lo up
    "$1" up apart --osts 1 --no-manager --port "$2" >/dev/null
    "$1" down apart >/dev/null
    rm -r apart' - "$ROOT/tools/minicluster" "$port"
  fails_with "port $port belongs to another minicluster" minicluster up --osts 1 --port "$port"
else
  skip_part "this machine does not allow network namespaces"
fi
kill $holder
wait $holder || true
minicluster up --osts 1 --port "$port"
