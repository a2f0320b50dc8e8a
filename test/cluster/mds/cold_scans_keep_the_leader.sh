# With three replicas and an evicted store, the scans of a drain and of tiers, and a copy of the store, fault on the reader
# threads. The leader stays the same.
# Full only: it creates 21,000 files, and copies 60 MB of metadata to a new replica.
# Priority: a leader that gets no CPU loses the lead.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/faults/disks.sh
. "$ROOT/test/lib/faults/disks.sh"
cluster_has mds-replicas || skip "it needs three replicas"
cluster_without copies layout # Each tier has one OST.
cluster_without manager       # Its scans would load the store.
files=20000
give_disks mds0 mds1 mds2
start_cluster 3

# The attributes push the inodes out of the write buffer, and the first entries out of the log.
python3 - "$mnt" $files <<'PYTHON'
import os, sys
from concurrent.futures import ThreadPoolExecutor
top, files, value = sys.argv[1], int(sys.argv[2]), os.urandom(60_000)
def fill(directory):
    os.mkdir(f"{top}/{directory}")
    for number in range(files // 20):
        os.close(os.open(f"{top}/{directory}/{number}", os.O_CREAT | os.O_WRONLY))
def add_large(number):
    os.close(os.open(f"{top}/large{number}", os.O_CREAT | os.O_WRONLY))
    os.setxattr(f"{top}/large{number}", "user.much", value)
with ThreadPoolExecutor(20) as pool:  # They share flushes.
    list(pool.map(fill, range(20)))
    list(pool.map(add_large, range(1000)))
PYTHON
ost=0
for pool in nvme ssd hdd; do
  "$tfs" pool new $pool "$mnt"
  "$tfs" pool add $pool OST000$((ost++)) "$mnt"
done
printf '%s\n' '[tiers]' 'hot = "nvme"' 'warm = "ssd"' 'cold = "hdd"' >"$WORK/rules.toml"
"$tfs" tier load "$WORK/rules.toml" "$mnt"

first=$(await_leader)
pid=$(minicluster pid "$first")
store=$cluster/$first/mdt/data.mdb
loop=$(dirname "$(grep -lx MDT0000 /proc/"$pid"/task/*/comm | sort -V | head -1)")

major_faults() { sed 's/.*) //' "$1/stat" | cut -d' ' -f10; }
# scans_off_the_loop COMMAND...
scans_off_the_loop() {
  local all_before loop_before all on_loop
  sync "$store"
  PYTHONPATH=$ROOT/test python3 -B -c 'import sys
from soak import machine
sys.exit(not machine.evict_file(int(sys.argv[1]), sys.argv[2]))' "$pid" "$(realpath "$store")" ||
    skip "process_madvise cannot evict the store"
  all_before=$(major_faults "/proc/$pid") loop_before=$(major_faults "$loop")
  "$@"
  all=$(($(major_faults "/proc/$pid") - all_before)) on_loop=$(($(major_faults "$loop") - loop_before))
  echo "$*: $on_loop of $all page faults were on the event loop"
  [ $all -ge $((files / 100)) ] || fail "the store was not evicted"
  [ $((on_loop * 5)) -le $all ] || fail "the event loop has waited for the disk"
  expect "$first" await_leader
}
scans_off_the_loop "$tfs" ost drain --status 0 "$mnt"
scans_off_the_loop "$tfs" tier status "$mnt"

follower=mds0
[ "$first" != mds0 ] || follower=mds1
address=$(address_of $follower)
"$tfs" mds remove "$address" "$mnt"
minicluster stop $follower
find "$cluster/$follower" -mindepth 1 -delete
"$build/tools/mkfs.trainfs" --fsname=trainfs --mdt --replica "$cluster/$follower" >/dev/null
minicluster start $follower
scans_off_the_loop "$tfs" mds add "$address" "$mnt"
grep -q "copied [0-9]* MiB of metadata" "$cluster/log/$follower.log" || fail "$follower did not copy the store"
evicted_nobody
