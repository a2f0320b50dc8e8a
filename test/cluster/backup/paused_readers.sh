# A paused checkpoint, fsck or copy to a replica holds no LMDB transaction, which would stop the reuse of pages. Each
# finishes afterwards, and the checkpoint is of one moment although the old values did not fit into memory.
# Full only: it waits for several checkpoints of the journal, and writes 400 MB of metadata
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
# shellcheck source=test/lib/faults/slow_copy.sh
. "$ROOT/test/lib/faults/slow_copy.sh"
need_program restic restic
cluster_without copies manager # Only the MDSs matter.
start_cluster 1
mkdir nas recovered
printf 'source = "%s"\n[destination.nas]\npath = "%s"\n' "$mnt" "$WORK/nas" >"$policy"

write_round() { # NUMBER FILES: 60 kB of metadata each
  python3 - "$mnt" "$@" <<'EOF'
import os, sys
from concurrent.futures import ThreadPoolExecutor
def write(number):
    path = f"{sys.argv[1]}/{number}"
    os.close(os.open(path, os.O_CREAT))
    os.setxattr(path, "user.much", f"round-{sys.argv[2]} ".encode() * 7500)
with ThreadPoolExecutor(16) as pool:
    list(pool.map(write, range(int(sys.argv[3]))))
EOF
}
# The transactions in LMDB's table of readers, oldest first. The journal always has one.
readers() { # NODE
  python3 - "$cluster/$1/mdt/lock.mdb" <<'EOF'
import struct, sys
with open(sys.argv[1], "rb") as file:
    slots = struct.iter_unpack("=Qi52x", file.read()[128:])
print(*sorted(txn for txn, pid in slots if pid != 0 and txn != 2**64 - 1), sep="\n")
EOF
}
all_newer() { [ "$(readers "$1" | sed -n 1p)" -gt "$2" ]; } # NODE TRANSACTION
# pages_are_reused NODE ROUND FILES: every transaction that is open now ends while the files are written.
pages_are_reused() {
  local newest
  newest=$(readers "$1" | tail -n 1)
  write_round "$2" "$3"
  until_true 20 all_newer "$1" "$newest"
}
paused=""
resume() { [ -z "$paused" ] || kill -CONT "$paused"; paused=""; }
at_exit+=(resume)
scratch_files() { # NODE
  local pid
  for pid in $(minicluster pid "$1"); do
    find "/proc/$pid/fd" -lname '*/scratch/data.mdb (deleted)' 2>/dev/null || true
  done | wc -l
}

echo "-- a checkpoint"
write_round 1 2000
leading=$(await_leader)
"$tfs" backup --policy "$policy" run --class metadata &
job=$! written=0
while ((written < 200000)); do
  # In one read: between two, a counter can gain a digit and move the lines.
  [[ $(<"/proc/$job/io") =~ wchar:\ ([0-9]+) ]] || fail "the backup has ended before its pause"
  written=${BASH_REMATCH[1]}
done
paused=$job
kill -STOP "$job"
pages_are_reused "$leading" 2 2100
[ "$(scratch_files "$leading")" -gt 0 ] || fail "the old values are not in a scratch store"
resume
wait "$job"
expect_soon 0 scratch_files "$leading"
"$build/tools/mkfs.trainfs" --fsname=trainfs --mdt --replica recovered
"$tfs" recover restore --policy "$policy" recovered
"$build/src/mds/trainfs-mds" --check recovered
grep -q round-1 recovered/mdt/data.mdb || fail "the checkpoint lacks the attributes"
! grep -q round-2 recovered/mdt/data.mdb || fail "the checkpoint has later changes"

echo "-- fsck"
address=$(address_of "$leading")
# Lets an fsck run for a moment. If it then holds the leader's check open, the leader refuses a second one.
# The scan of a consistent store does not wait for tfs, so this shows only that the open check keeps no transaction.
pauses_in_check() {
  if [ -z "$paused" ] || ! kill -CONT "$paused"; then
    "$tfs" fsck "$mnt" &
    job=$! paused=$!
  fi
  sleep 0.02
  kill -STOP "$job" || return
  capture "$tfs" fsck "$mnt"
  grep -q "$address: .*already running" <<<"$captured"
}
until_true 120 pauses_in_check
pages_are_reused "$leading" 3 100
resume
wait "$job" || fsck_is_clean # a request may time out in the pause

echo "-- the copy to a replica"
lagging=mds2
[ "$leading" != mds2 ] || lagging=mds1
finished() { count_lines "copied [0-9]* MiB of metadata" "$cluster/log/$lagging.log"; }
before=$(finished)
has_finished() { [ "$(finished)" -gt "$before" ]; }
minicluster kill "$lagging"
write_round 4 2100
begin_slow_copy "$lagging"
pages_are_reused "$leading" 5 300
end_slow_copy "$lagging"
until_true 60 has_finished
has_caught_up() { "$tfs" fsck "$mnt" >/dev/null; }
until_true 60 has_caught_up
