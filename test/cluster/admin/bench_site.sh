# tools/bench --site measures over a delayed link, judges the rows by their floors and against a release, and leaves
# nothing behind.
# Full only: it starts three clusters on the disk, and waits after each remount.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
[ -e /dev/fuse ] || skip "there is no /dev/fuse"
[ -e /dev/net/tun ] || skip "there is no /dev/net/tun"
unshare --net true || skip "this machine does not allow network namespaces"
has() { grep -Eq "$1" "${2:-out}" || fail "no line matches '$1': $(cat "${2:-out}")"; }

# Each row that verifies its data notices when a remount damages it.
chmod 755 "$WORK" # Another user's paths begin here.
mkdir mount
for row in epoch_other_user_x4 rsync_tree write_rename_x4 fsync_rename_x4 random_16k_cold_x16; do
  mkdir mount/$row
  ! python3 "$ROOT/test/bench/everyday.py" "$WORK/mount/$row" --scale 0.01 --rows $row \
    --remount "find mount/$row -type f -exec shred --exact -n 1 {} +" >out 2>&1 || fail "$row accepted wrong data"
  has 'has wrong data|^Files .* differ$'
done

"$ROOT/tools/bench" --site --keep-caches --turns 1 --scale 0.01 --dir "$WORK/bench" --results results \
  --only trainfs,trainfs-2ms,local --release "$build" --rows 'everyday,cpu_per_gb_*' >out &
bench=$!
wait $bench || fail "it failed: $(tail -n 20 results.log)"
has '^\| write_8k_fsync at 2 ms : trainfs +\| +0.8 \| +[0-9.]+ \| +\| +(met|missed) \|$'
has '^\| remove_tree +\| +1 (\| +[0-9.]+ ){3}\| +0.9 \| +(met|missed) \|$'
expect "" ls "$WORK/bench"
! grep "trainfs-bench-$bench-" <(ip netns list) || fail "a network namespace is left"
! grep "$WORK" /proc/self/mountinfo || fail "something is still mounted"

# Known values: twice the peer's speed, as fast as the local file system in one row, and half the release's CPU time.
# The system with one copy is faster than the peer, and must not count.
python3 - <<'END'
import json
with open("results") as file:
    results = json.load(file)
turns = {turn["system"]: turn["rows"] for turn in results["turns"]}
assert len(turns["trainfs"]) == 22, turns["trainfs"]
for peer in "moosefs", "juicefs-1-copy":
    turns[peer] = {name: dict(row) for name, row in turns["trainfs"].items()}
    results["turns"].append({"system": peer, "rows": turns[peer]})
for system, value in {"trainfs": 2, "moosefs": 1, "juicefs-1-copy": 5, "local": 8, "trainfs@build": 4}.items():
    for row in turns[system].values():
        row["value"] = value
turns["local"]["read_1m_cold"]["value"] = 2
with open("results", "w") as file:
    json.dump(results, file)
END
cp "$ROOT/docs/contributors/benchmarks.md" page.md
"$ROOT/tools/bench" --show results --page page.md >out
has '^\| write_8m_fsync +\| +1.8 \| +2.00 \| +0.25 \| +met \|$'
has '^\| epoch_cold_x4 +\| +2.3 \| +2.00 \| +0.25 \| +missed \|$'
has '^\| read_1m_cold +\| +2.3 \| +2.00 \| +1.00 \| +met \|$'
has '^\| du_cold +\| +1 (\| +0.50 ){3}\| +0.9 \| +missed \|$'
has '^\| cpu_per_gb_write +\| +1 (\| +0.50 ){3}\| +0.7 \| +met \|$'
has '^\| row .* moosefs \| juicefs-1-copy \| +local \|' page.md
has '^The geometric mean of the ratios is 2.00 for .trainfs.\.$' page.md
other_text() { sed '/<!-- begin bench:site-/,/<!-- end bench:site-/d' "$1"; }
cmp <(other_text "$ROOT/docs/contributors/benchmarks.md") <(other_text page.md) || fail "--page changed other text"
