# tools/bench --cpu measures each row, judges it against a release, detects wrong data, and leaves nothing behind.
# Full only: it writes more than the memory of its cgroup to the disk, in three copies.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
[ -e /dev/fuse ] || skip "there is no /dev/fuse"
# shellcheck source=test/lib/harness/python_packages.sh
. "$ROOT/test/lib/harness/python_packages.sh"
need_python_packages
has() { grep -Eq "$1" out || fail "no line matches '$1': $(cat out)"; }

large_files() { python3 "$ROOT/test/bench/large_files.py" "$@"; }
large_files write 2 first second
large_files read 2 first second
cp first second
! large_files read 2 second 2>out || fail "it took the data of another file"
has 'second has wrong data in MiB 0$'

"$ROOT/tools/bench" --cpu --turns 1 --scale 0.01 --dir "$WORK/bench" --results results >out 2>err &
bench=$!
if ! wait $bench; then
  ! grep -q "cannot create a memory cgroup" err || skip "cgroups have no memory controller here"
  fail "it failed: $(cat err; tail -n 20 results.log)"
fi
has '^\| replicated_write_cpu +\| +OSSs \| +CPU s/GB \| +[0-9.]*[1-9][0-9.]* \|$'
has '^\| dataset_read_cpu +\| +reader \| +CPU s/GB \| +[0-9.]*[1-9][0-9.]* \|$'
expect "" ls "$WORK/bench"
expect "" find /sys/fs/cgroup -name "trainfs-bench-$bench" -ignore_readdir_race
! grep "$WORK" /proc/self/mountinfo || fail "something is still mounted"

# Known values: a release that has twice the value in each row, and likewise PyTorch's classes.
python3 - <<'END'
import json
with open("results") as file:
    results = json.load(file)
(turn,) = results["turns"]
for verb in "save", "load":
    turn["rows"][f"checkpoint_{verb}_torch_cpu"]["value"] = 2 * turn["rows"][f"checkpoint_{verb}_trainfs_cpu"]["value"]
doubled = {name: {**row, "value": 2 * row["value"]} for name, row in turn["rows"].items()}
results["turns"].append({"system": "trainfs-cpu@old", "rows": doubled})
with open("results", "w") as file:
    json.dump(results, file)
END
"$ROOT/tools/bench" --show results >out
judged() { has "^\| $1 +\| +1 (\| +0.50 ){3}\| +$2 \| +$3 \|$"; }
judged leader_cpu_queued_create 0.55 met
judged leader_cpu_sync_create 0.7 met
judged leader_cpu_rename 0.25 missed
judged replicated_write_cpu 0.6 met
judged replicated_write_speed 0.9 missed
judged dataset_read_cpu 0.6 met
judged dataset_read_shared_cpu 0.3 missed
judged checkpoint_save 0.7 met
judged checkpoint_load 0.7 met
