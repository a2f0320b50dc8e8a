# tfs stats of a mount, its OSTs and its MDT: they have counted the same, and no part of the time is more than the whole.
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It names and counts the targets.
mount_options=nolocal_reads
start_cluster 2
"$tfs" stats --json --server '*' "$mnt" >"$WORK/before"

mkdir "$mnt/d" "$mnt/d/e"
rmdir "$mnt/d" 2>/dev/null && fail "removed a directory that is not empty"
"$tfs" setstripe -c 1 -i 1 "$mnt/d/file"
dd if=/dev/urandom of="$mnt/d/file" bs=64k count=48 conv=notrunc,fsync status=none
"$tfs" stats --json "$mnt" >"$WORK/writer"
minicluster remount "$mnt"
cat "$mnt/d/file" >"$WORK/copy"

cat >"$WORK/compare.py" <<'PYTHON'
import json, sys
def load(name): return [json.loads(line) for line in open(f"{sys.argv[1]}/{name}")]
def timers(figures):
    for kind, names in figures.items():
        if isinstance(names, dict):
            yield from ((f"{kind}.{name}", timer) for name, timer in names.items() if isinstance(timer, dict))

client, = load("client")
before, after = ({server["target"]: server for server in load(name)} for name in ("before", "after"))
assert sorted(after) == ["trainfs-MDT0000", "trainfs-OST0000", "trainfs-OST0001"], after.keys()
for figures in [client, *after.values()]:
    for name, timer in timers(figures):
        parts = sum(timer[part] for part in ("queue_us", "wire_us", "server_us", "disk_us"))
        assert parts <= timer["total_us"], (name, timer)
        assert timer["longest_us"] <= timer["total_us"] and timer["errors"] <= timer["count"], (name, timer)

size = 48 * 65536
idle, busy = after["trainfs-OST0000"]["request"], after["trainfs-OST0001"]["request"]
assert idle["read"]["count"] == idle["write"]["count"] == 0, idle
assert busy["read"]["bytes"] == busy["write"]["bytes"] == size, busy
assert busy["sync"]["count"] >= 1 and busy["write"]["disk_us"] > 0 and busy["sync"]["disk_us"] > 0, busy
# This mount was made after the writing.
read = client["ost"]["read"]
assert client["request"]["read"]["bytes"] == read["bytes"] == size, client
assert read["count"] == busy["read"]["count"], (read, busy)
assert read["wire_us"] > 0 and 0 < read["disk_us"] <= busy["read"]["disk_us"] + 1, (read, busy)
assert read["total_us"] >= busy["read"]["total_us"], (read, busy)

def changes(kind, figure): return after["trainfs-MDT0000"]["change"][kind][figure] - before["trainfs-MDT0000"]["change"][kind][figure]
assert changes("create", "count") == 3 and changes("create", "errors") == 0
assert changes("rmdir", "count") == changes("rmdir", "errors") == 1
assert changes("create", "disk_us") > 0
writer, = load("writer")
create, rmdir = writer["mds"]["create"], writer["mds"]["rmdir"]
assert rmdir["count"] == rmdir["errors"] == 1 and create["count"] >= 2 and create["errors"] == 0, writer
assert all(create[part] > 0 for part in ("queue_us", "wire_us", "server_us", "disk_us")), create
assert create["disk_us"] <= changes("create", "disk_us") + 2, create
assert client["mds"]["lookup"]["server_us"] > 0 and client["mds"]["lookup"]["disk_us"] == 0, client
storage = after["trainfs-MDT0000"]["storage"]
assert storage["log"]["count"] >= 4 and storage["store"]["count"] >= 4, storage
PYTHON
differences() { # A request is counted after its reply.
  "$tfs" stats --json "$mnt" >"$WORK/client"
  "$tfs" stats --json --server '*' "$mnt" >"$WORK/after"
  python3 "$WORK/compare.py" "$WORK"
}
expect_soon "" differences

"$tfs" stats "$mnt" | grep -E '^  ost.read +[0-9]+ +0 +3145728 ' >/dev/null || fail "$("$tfs" stats "$mnt")"

# Looks show differences.
"$tfs" stats -s OST0001 -i 0.1 -n 2 --json "$mnt" >"$WORK/looks"
python3 - "$WORK/looks" <<'PYTHON' || fail "$(cat "$WORK/looks")"
import json, sys
first, second = (json.loads(line)["request"]["write"] for line in open(sys.argv[1]))
assert first["count"] > 0 and second["count"] == second["bytes"] == second["disk_us"] == 0
PYTHON
"$tfs" stats -s MDT0000 "$(mds_address):/trainfs" | grep -E '^  change.create ' >/dev/null || fail "nothing by the source"
"$tfs" stats -s OST0007 "$mnt" 2>/dev/null && fail "there is no OST0007"

# One that is away does not hide the others.
minicluster kill ost0
"$tfs" stats -s '*' "$mnt" >"$WORK/shown" 2>"$WORK/said" && fail "no word of a server that is away"
grep -q OST0000 "$WORK/said" || fail "$(cat "$WORK/said")"
grep -q OST0001 "$WORK/shown" || fail "$(cat "$WORK/shown")"
minicluster start ost0
