# The disk cache keeps its contents across restarts and crashes, does not delay a successor while its lock is held, and serves
# nothing that a killed client has overwritten.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without copies # It sets the mtime of the only copy.
# shellcheck source=test/lib/harness/restart.sh
. "$ROOT/test/lib/harness/restart.sh"
other=$WORK/other
mount_options='uring=off,noatime,nolocal_reads,cache_dir={home}.cache,cache_size=32M'
start_cluster 1 "$mnt" "$other"

state() { getfattr --only-values -n system.trainfs.cache "$1" 2>/dev/null | awk '$1 == "state" { print $2 }'; }
reads_back() { dd if="$1/file" bs=1M iflag=direct status=none | cmp - model || fail "$1 has wrong data"; }
comes_from_cache() { # MOUNT
  local before
  expect_soon active state "$1"
  until_true 60 caching "$1"
  before=$(counter "$1" disk_cache.hit_bytes)
  reads_back "$1"
  expect $((before + 2097152)) counter "$1" disk_cache.hit_bytes
}

head -c 2M /dev/urandom >model
cp model "$mnt/file"
"$tfs" warmup "$mnt/file" >/dev/null
for how in restart crash; do
  echo "-- $how"
  replace_client $how "$mnt"
  comes_from_cache "$mnt"
  expect 0 counter "$mnt" disk_cache.stored_bytes
done

echo "-- the lock stays held, as by a predecessor that is slow to exit"
client=$(mount_detail "$mnt" client_pid) supervisor=$(mount_detail "$mnt" supervisor_pid)
exec 3<"$cluster/client0.cache/trainfs-cache"
kill -STOP "$supervisor"
kill -KILL "$client"
flock -w 60 3 || { kill -CONT "$supervisor"; fail "the lock is not released"; }
kill -CONT "$supervisor"
reads_back "$mnt"
expect suspended state "$mnt"
exec 3<&-
comes_from_cache "$mnt"

echo "-- an overwrite that was not reported"
"$tfs" warmup "$other/file" >/dev/null
printf changed | dd of=model conv=notrunc status=none
# The object keeps its mtime, as if the clock of its OSS were behind.
object=$(find "$cluster/ost0/objects" -type f)
python3 - "$mnt" "$object" <<'PYTHON'
import os, sys
from restarts import Restarter
mount, stored = sys.argv[1:]
restarter = Restarter()
before = os.stat(stored)
file = os.open(f"{mount}/file", os.O_WRONLY)
os.write(file, b"changed")
os.utime(stored, ns=(before.st_atime_ns, before.st_mtime_ns - 10**10))
restarter.crash(mount)
os.close(file)
PYTHON
for each in "$mnt" "$other"; do
  expect_soon active state "$each"
  until_true 60 caching "$each"
  "$tfs" warmup "$each/file" >/dev/null
  comes_from_cache "$each"
done
