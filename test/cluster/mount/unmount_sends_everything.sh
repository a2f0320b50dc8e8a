# Each way to end a mount either gets its changes to the servers, or fails and names them. With -o sync and -o dirsync,
# the client queues nothing.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # No other server may stand in for one that is down.
cluster_keeps write-behind
# shellcheck source=test/lib/harness/mount.sh
. "$ROOT/test/lib/harness/mount.sh"
# shellcheck source=test/lib/harness/restart.sh
. "$ROOT/test/lib/harness/restart.sh"
# shellcheck source=test/lib/harness/unsent.sh
. "$ROOT/test/lib/harness/unsent.sh"
# shellcheck source=test/lib/harness/side_by_side.sh
. "$ROOT/test/lib/harness/side_by_side.sh"

waiting="waiting for the servers to take"
log_has() { grep -qF "$1" "$cluster/log/client0.log"; }
is_gone() { ! grep -q " $1 " /proc/self/mounts || fail "$1 is still mounted"; }
client_ends() { until_true 60 have_exited "$supervisor"; }
begin_unmount() { # ARGUMENT...
  : >said
  umount "$@" 2>said &
  unmount=$!
  until_true 60 grep -q "$waiting" said
}
# The batches in the socket of the frozen MDS go with it.
kill_mds() { frozen="" && minicluster kill mds0; }

bind_mount() {
  mkdir bind
  mount --bind "$mnt" bind
  at_exit+=("umount -lcq $PWD/bind")
  queue_files bind/first
  begin_unmount -c "$PWD/bind"
  crash_client "$mnt"
  thaw
  wait "$unmount"
  queue_files "$mnt/job"
  begin_unmount -c --namespace $$ "$mnt"
  thaw
  wait "$unmount"
  has_queued_files "$other/first"
  has_queued_files "$other/job"
}

plain() {
  mkdir "$mnt/deep"
  stat "$mnt" >/dev/null # umount needs these attributes.
  queue_files "$mnt/deep/job"
  begin_unmount "$mnt"
  thaw
  wait "$unmount"
  has_queued_files "$other/deep/job"
}

lazy_and_crash() {
  queue_files "$mnt/job"
  kill_mds
  umount -lc "$mnt"
  until_true 60 log_has "$waiting"
  kill -KILL "$client"
  until_true 60 log_has "has taken over"
  minicluster start mds0
  client_ends
  has_queued_files "$other/job"
}

# The writer keeps its file open, because close would wait for the OST.
buffer_a_write() {
  python3 - "$mnt/file" "$(minicluster pid ost0)" <<'END' &
import os, signal, sys
file = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
for _ in range(3):
    os.write(file, b"a")
    os.fsync(file)
os.kill(int(sys.argv[2]), signal.SIGSTOP)
os.write(file, b"b")
open("written", "w").close()
signal.pause()
END
  at_exit+=("kill -KILL $!")
  disown
  until_true 60 test -e written
  minicluster kill ost0
}

sigterm_and_crash() {
  buffer_a_write
  kill "$supervisor"
  until_true 60 log_has "$waiting"
  kill -KILL "$client"
  until_true 60 log_has "has taken over"
  minicluster start ost0
  client_ends
  expect aaab cat "$other/file"
}

forced_by_signal() {
  kill -USR1 "$supervisor" # It has no effect yet.
  buffer_a_write
  kill "$supervisor"
  until_true 60 log_has "$waiting"
  kill -USR1 "$supervisor"
  client_ends
  expect_failure 3 "minicluster: client0: dropped at unmount: /file (data)" minicluster down
}

forced() {
  queue_files "$mnt/deep/job"
  fails_with "dropped: /deep/job/3 (creation)" umount -fc "$mnt"
  is_gone "$mnt"
  client_ends
  log_has "dropped at unmount: /deep/job/3 (creation)"
}

forced_with_hung_client() {
  freeze client0
  fails_with "cannot confirm" umount -fc "$mnt"
  is_gone "$mnt"
}

evicted_while_waiting() {
  queue_files "$mnt/job"
  begin_unmount -c "$mnt"
  kill_mds
  freeze client0
  minicluster start mds0
  ls "$other/job" >/dev/null
  thaw
  ! wait "$unmount" || fail "umount has succeeded"
  grep -F "lost: /job/3 (creation)" said || fail "$(<said)"
  is_gone "$mnt"
  minicluster down # The loss fails one command only.
}

down() {
  queue_files "$mnt/job"
  kill_mds
  minicluster down
  minicluster up >/dev/null
  has_queued_files "$other/job"
}

nothing_to_lose() {
  fails_with "not permitted" setpriv --bounding-set -sys_admin getfattr -n system.trainfs.unmount.force "$mnt"
  echo data >"$mnt/file"
  sync "$mnt/file"
  freeze mds0
  timeout "$(scaled 60)" umount -c "$mnt"
}

# is_synchronous NAME: the MDS gets a request for each create.
is_synchronous() {
  local before
  mkdir "$mnt/$1"
  before=$(counter "$mnt" mds.create)
  touch "$mnt/$1"/{1..20}
  expect $((before + 20)) counter "$mnt" mds.create
}

sync_options() {
  mount -o remount,sync "$mnt"
  is_synchronous remounted
  restart_client "$mnt"
  is_synchronous restarted
  local before
  before=$(counter "$mnt" ost.sync)
  dd if=/dev/zero of="$mnt/file" bs=512K count=1 status=none # A smaller write would take its sync along.
  (($(counter "$mnt" ost.sync) > before)) || fail "the write was not synced"
  mount -o remount,async "$mnt"
  queue_files "$mnt/job"
  thaw
  mount -o remount,dirsync "$mnt"
  mount -o remount,noatime "$mnt"
  crash_client "$mnt"
  is_synchronous crashed
}

run_case() {
  other=$WORK/other
  start_cluster 1 "$mnt" "$other"
  supervisor=$(mount_detail "$mnt" supervisor_pid) client=$(mount_detail "$mnt" client_pid)
  "$1"
}
side_by_side run_case plain bind_mount lazy_and_crash sigterm_and_crash forced forced_by_signal evicted_while_waiting \
  forced_with_hung_client down nothing_to_lose sync_options
