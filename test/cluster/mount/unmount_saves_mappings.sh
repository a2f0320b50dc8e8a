# SIGTERM and `umount -f` end a mount that is in use. The stores of a process that has not called msync reach the OSTs, or
# the unmount names them as dropped.
# Old kernel: the client makes the kernel write the pages back.
# Sanitized: threads of the client race with the end of the mount.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # No other server may stand in for one that is down.
# shellcheck source=test/lib/harness/mount.sh
. "$ROOT/test/lib/harness/mount.sh"
# shellcheck source=test/lib/harness/restart.sh
. "$ROOT/test/lib/harness/restart.sh"
# shellcheck source=test/lib/harness/side_by_side.sh
. "$ROOT/test/lib/harness/side_by_side.sh"

# The client answers the write-back of 4,096 pages from memory while the OST is down. Further pages stay in the kernel.
few_pages=3 many_pages=5000

log_has() { grep -qF "$1" "$cluster/log/client0.log"; }
client_waits() { until_true 60 log_has "waiting for the servers to take"; }
client_ends() { until_true 120 have_exited "$supervisor"; }
has_stores() { cmp data "$other/mapped"; }

# map PAGES: a process maps a file, and stays. It copies `data` into the mapping when `store` tells it to.
map() {
  head -c $(($1 * $(getconf PAGESIZE))) /dev/urandom >data
  truncate -r data "$mnt/mapped"
  python3 - "$mnt/mapped" <<'END' &
import mmap, signal, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
with open(sys.argv[1], "r+b") as file, open("data", "rb") as data:
    pages = mmap.mmap(file.fileno(), 0)
    assert not any(pages[:])
    open("is-mapped", "w").close()
    signal.sigwait([signal.SIGUSR1])
    pages[:] = data.read()
    open("has-stored", "w").close()
    signal.pause()
END
  mapper=$!
  at_exit+=("kill -KILL $mapper")
  disown
  until_true 60 test -e is-mapped
}
store() {
  kill -USR1 "$mapper"
  until_true 60 test -e has-stored
}

sigterm() {
  map $few_pages
  store
  kill "$supervisor"
  client_ends
  has_stores
}

sigterm_after_a_crash() {
  map $few_pages
  crash_client "$mnt"
  store
  kill "$supervisor"
  client_ends
  has_stores
}

waits_for_ost() { # PAGES
  map "$1"
  store
  minicluster kill ost0
  kill "$supervisor"
  client_waits
  minicluster start ost0
  client_ends
  has_stores
}
few_pages_wait() { waits_for_ost $few_pages; }
many_pages_wait() { waits_for_ost $many_pages; }

forced_by_signal() {
  map $many_pages
  store
  minicluster kill ost0
  kill "$supervisor"
  client_waits
  kill -USR1 "$supervisor"
  client_ends
  fails_with "dropped at unmount: <dirty pages of memory-mapped files> (data)" minicluster down
}

# umount fails in each case, because the mount is busy.
force_unmount() { ! umount -fc "$mnt" 2>said || fail "a busy mount was unmounted"; }

forced() {
  map $few_pages
  store
  force_unmount
  client_ends
  grep -F "dropped: " said || has_stores # On a slow machine, the helper's 2 seconds can be too short.
}

forced_without_ost() {
  map $few_pages
  minicluster kill ost0
  store
  force_unmount
  grep -F "memory-mapped files> (data)" said || fail "$(<said)"
  client_ends
}

run_case() {
  other=$WORK/other
  start_cluster 1 "$mnt" "$other"
  supervisor=$(mount_detail "$mnt" supervisor_pid)
  "$1"
}
side_by_side run_case sigterm sigterm_after_a_crash few_pages_wait many_pages_wait forced_by_signal forced forced_without_ost
