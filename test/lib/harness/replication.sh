# Helpers for the tests of replicated data. Source this after test/cluster/lib.sh.
# shellcheck shell=bash disable=SC2154

# start_racks OSTS [MOUNT...]: start_cluster with three racks and short OST leases. OST i is on node<i> in rack<i mod 3>.
start_racks() {
  up_options=(--racks 3 --metrics --ost-term 5 "${up_options[@]}")
  start_cluster "$@"
  await_healthy
}

# start_with NODE OPTION: starts a server with one more option, this time only.
start_with() {
  # shellcheck disable=SC2016 # for the inner shell
  set_run_by "$1" sh -c 'exec "$0" '"$2"' "$@"'
  minicluster start "$1"
  set_run_by "$1"
}
# lengthen_client_leases MOUNT...: restarts the MDSs and these mounts with leases of ten minutes. No delay then ends a
# lease, and a wait for half of one looks like a hang.
lengthen_client_leases() {
  local each
  # shellcheck disable=SC2016 # for the inner shell
  for each in $(servers | grep ^mds); do set_run_by "$each" sh -c 'exec "$0" --client-term=600 "$@"'; done
  restart mds
  for each in "$@"; do minicluster remount "$each"; done
}
set_run_by() { # NODE [WORD...]: minicluster puts the words before the node's command.
  python3 -c '
import json, pathlib, sys
path = pathlib.Path(sys.argv[1])
plan = json.loads(path.read_text())
plan["nodes"][sys.argv[2]]["run_by"] = sys.argv[3:]
path.write_text(json.dumps(plan))' "$cluster/minicluster.json" "$@"
}

await_healthy() { "$tfs" health --wait "$(scaled 120)" "$mnt" >"$WORK/health" 2>&1 || fail "not healthy: $(cat "$WORK/health")"; }
is_degraded() { ! "$tfs" health "$mnt" >/dev/null; }
await_degraded() { until_true 60 is_degraded; }
health_reports() { [[ $("$tfs" health --json "$mnt" || true) == *"\"$1\""* ]]; } # KIND
chains_are_healthy() { [[ $("$tfs" chain list "$mnt") == *"are healthy"* ]]; }

# metric NODE NAME: prints the sum over all labels; fails if the node has no such metric.
metric() {
  python3 - "$cluster/minicluster.json" "$@" <<'PYTHON'
import json, re, sys, urllib.request
plan, node, name = sys.argv[1:]
port = json.load(open(plan))["nodes"][node]["metrics"]
opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
page = opener.open(f"http://127.0.0.1:{port}/metrics", timeout=60).read().decode()
values = re.findall(rf"^{name}(?:{{.*}})? (\S+)$", page, re.MULTILINE)
if not values:
    sys.exit(f"{node} has no metric {name}")
print(int(sum(map(float, values))))
PYTHON
}

# await_settled: waits until no running OSS has an object whose replicas may differ.
await_settled() {
  local name running
  running=$({ minicluster status || true; } | awk '$1 ~ /^ost/ && $2 == "pid" { print $1 }')
  for name in $running; do expect_soon 0 metric "$name" trainfs_ost_open_objects; done
}

# replicas_of FILE [OST]: prints the paths of its object files.
replicas_of() {
  local inode
  inode=$(stat -c %i "$1")
  # shellcheck disable=SC2086 # the default is a pattern
  find "$cluster"/${2:-ost*}/objects -type f -name "$(printf %016x "$inode")*"
}
# osts_of FILE: prints the indexes of the OSTs that store it, in ascending order.
osts_of() { replicas_of "$1" | sed 's,.*/ost\([0-9]*\)/objects/.*,\1,' | sort -nu; }
# racks_of FILE: prints the number of racks that store it.
racks_of() { osts_of "$1" | awk '{ print $1 % 3 }' | sort -u | wc -l; }

flip_bit() { python3 -m replicas flip "$@"; } # OBJECT_FILE OFFSET

# await_equal_replicas COPIES [--without OST]...: waits until every object has that many equal files.
await_equal_replicas() {
  local end=$((SECONDS + $(scaled 120)))
  until python3 -m replicas compare "$cluster" "$@" 2>"$WORK/differences"; do
    [ $SECONDS -lt $end ] || fail "the replicas differ: $(cat "$WORK/differences")"
    sleep 0.5
  done
}

# put SIZE NAME: writes and syncs the same random bytes to $mnt/NAME and to the model, $WORK/model/NAME.
# put_at OFFSET SIZE NAME: the same at an offset, without truncation.
put() { put_with fsync 0 "$@"; }
put_at() { put_with notrunc,fsync "$@"; }
put_with() { # CONVERSIONS OFFSET SIZE NAME
  local top
  head -c "$3" /dev/urandom >"$WORK/piece"
  for top in "$WORK/model" "$mnt"; do
    mkdir -p "$(dirname "$top/$4")"
    dd if="$WORK/piece" of="$top/$4" bs=1M seek="$2" oflag=seek_bytes conv="$1" status=none
  done
}

# reads_back NAME [MOUNT]: the file equals the model. It is read past the page cache.
reads_back() {
  dd if="${2:-$mnt}/$1" bs=1M iflag=direct status=none | cmp - "$WORK/model/$1" || fail "$1 does not read back"
}
# all_reads_back: a client with empty caches reads every file of the model.
all_reads_back() {
  local name names
  minicluster remount "$mnt"
  names=$(find "$WORK/model" -type f -printf '%P\n')
  for name in $names; do reads_back "$name"; done
}

# start_load FUNCTION: repeats it in the background until stop_loads. It must never fail.
declare -A loads=()
start_load() {
  : >"$WORK/$1.rounds"
  (until [ -e "$WORK/stop-loads" ]; do
    "$1" >"$WORK/$1.log" 2>&1 || { touch "$WORK/$1.failed"; exit 1; }
    echo >>"$WORK/$1.rounds"
  done) &
  loads[$1]=$!
  at_exit+=("touch $WORK/stop-loads")
}
load_failed() { fail "$1 saw an error: $(tail -n 20 "$WORK/$1.log")"; }
has_rounds() { # FUNCTION AT_LEAST
  [ ! -e "$WORK/$1.failed" ] || load_failed "$1"
  [ "$(wc -l <"$WORK/$1.rounds")" -ge "$2" ]
}
# loads_go_on: waits until each load has run one whole round that started after this call.
loads_go_on() {
  local name
  local -A wanted=()
  for name in "${!loads[@]}"; do wanted[$name]=$(($(wc -l <"$WORK/$name.rounds") + 2)); done
  for name in "${!loads[@]}"; do until_true 180 has_rounds "$name" "${wanted[$name]}"; done
}
stop_loads() {
  local name
  touch "$WORK/stop-loads"
  for name in "${!loads[@]}"; do wait "${loads[$name]}" || load_failed "$name"; done
}

# A load: fio writes two files in random order, syncs them and verifies them. Each round writes other data.
verified_writes() {
  fio --name=verify --directory="$mnt" --rw=randwrite --bsrange=4k-256k --size=8m --numjobs=2 --direct=1 --fsync=32 \
    --end_fsync=1 --verify=xxhash --verify_fatal=1 --verify_state_save=0 --randrepeat=0 --fallocate=none --ioengine=psync
}
need_fio() { command -v fio >/dev/null || skip "fio is not installed"; }
