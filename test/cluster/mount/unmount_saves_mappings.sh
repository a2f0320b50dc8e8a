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
few_pages=3 many_pages=4300

log_has() { grep -qF "$1" "$cluster/log/client0.log"; }
client_waits() { until_true 60 log_has "waiting for the servers to take"; }
client_ends() { until_true 120 have_exited "$supervisor"; }
is_detached() { ! grep -q " $mnt " /proc/self/mounts; }
has_stores() { cmp data "$other/mapped"; }

# map PAGES [again]: a process maps a file, and stays. It stores into that many pages when `store` tells it to, and with
# `again` it never stops. No two are adjacent, so each takes a write of its own, whenever the kernel writes them back.
map() {
  local bdi
  bdi=/sys/class/bdi/$(mountpoint -d "$mnt")
  # Otherwise the kernel could block the process until the OST takes its first pages.
  echo 100 >"$bdi/max_ratio"
  echo 2 >"$bdi/min_ratio" # The sum over all mounts of the machine must stay below 100.
  python3 - "$mnt/mapped" "$1" "${2:-once}" <<'END' &
import mmap, os, signal, sys
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
page, count = os.urandom(mmap.PAGESIZE), int(sys.argv[2])
with open("data", "wb") as data:
    data.write((page + bytes(len(page))) * count)
with open(sys.argv[1], "w+b") as file:
    file.truncate(2 * count * len(page))
    pages = mmap.mmap(file.fileno(), 0)
    assert pages[:] == bytes(len(pages))

    def store():
        for offset in range(0, len(pages), 2 * len(page)):
            pages[offset:offset + len(page)] = page

    open("is-mapped", "w").close()
    signal.sigwait([signal.SIGUSR1])
    store()
    open("has-stored", "w").close()
    while sys.argv[3] == "again":
        store()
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

store_after_sigterm() {
  map $few_pages
  kill "$supervisor"
  until_true 60 is_detached
  store
  local is_late=false
  ! log_has "is still in use" || is_late=true # The 5 seconds were too short for this machine.
  client_ends
  $is_late || has_stores
}

stores_for_ever() {
  map $many_pages again
  store
  kill "$supervisor"
  client_ends
  has_stores
  minicluster down || [ $? = 3 ] # The client may report the last stores as dropped.
}

# The kernel has begun the write-back itself, so before Linux 6.16 the pages count as clean.
pages_in_write_back() {
  map $many_pages
  minicluster kill ost0
  store
  sync "$mnt/mapped" 2>/dev/null &
  kill "$supervisor"
  client_waits
  minicluster start ost0
  client_ends
  has_stores
}

# A write holds the lock of its page, and nothing is unsent.
blocked_write() {
  until_true 60 caching "$mnt" # Otherwise the write bypasses the page cache.
  : >"$mnt/file"
  minicluster kill ost0
  # Only the writer has the file open: on older kernels, each close waits for the write.
  dd if=/dev/zero bs=100 count=1 status=none 1<>"$mnt/file" 2>/dev/null &
  local writer=$!
  until_true 60 grep -qE "fuse_(perform_write|file_write)" "/proc/$writer/stack"
  kill "$supervisor"
  client_ends
  ! wait $writer || fail "a write that no server has answered succeeded"
}

# As in a user namespace, the client cannot abort its connection.
without_abort() {
  local fsopen=430 # on every architecture
  REFUSED_SYSCALL=$fsopen python3 "$ROOT/test/lib/preload/without_io_uring.py" "$ROOT/tools/minicluster" remount "$cluster" "$mnt"
  log_has "may hang if this client is killed" || fail "the client can still abort its connection"
  supervisor=$(mount_detail "$mnt" supervisor_pid)
}
blocked_write_without_abort() {
  without_abort
  blocked_write
}

aborted_while_waiting() {
  local connection
  connection=$(mountpoint -d "$mnt" | cut -d : -f 2)
  map $many_pages
  minicluster kill ost0
  store
  kill "$supervisor"
  client_waits
  mkdir connections
  mount -t fusectl none connections
  echo 1 >"connections/$connection/abort"
  umount connections
  until_true 60 log_has "dropped at unmount: <any dirty pages"
  minicluster start ost0
  client_ends
}

waits_for_ost() { # PAGES
  map "$1"
  minicluster kill ost0
  store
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
  minicluster kill ost0
  store
  kill "$supervisor"
  client_waits
  kill -USR1 "$supervisor"
  client_ends
  fails_with "dropped at unmount: <any dirty pages of memory-mapped files> (data)" minicluster down
}

# umount fails in each case, because the mount is busy.
force_unmount() { ! umount -fc "$mnt" 2>said || fail "a busy mount was unmounted"; }

forced() {
  map $few_pages
  store
  local begun=$SECONDS
  force_unmount
  local took=$((SECONDS - begun))
  client_ends
  if grep -F "dropped: " said; then
    ((took >= 2)) || fail "the client has dropped pages before its 2 seconds were over"
  else
    has_stores
  fi
}

forced_without_ost() {
  map $few_pages
  minicluster kill ost0
  store
  force_unmount
  grep -F "dropped: <memory-mapped files> (data)" said || fail "$(<said)"
  client_ends
}

run_case() {
  other=$WORK/other
  start_cluster 1 "$mnt" "$other"
  supervisor=$(mount_detail "$mnt" supervisor_pid)
  "$1"
}
cases=(sigterm forced pages_in_write_back blocked_write_without_abort)
# Emulation is slow, and the others do not depend on the kernel.
[ -n "${TRAINFS_GUEST:-}" ] || cases+=(sigterm_after_a_crash store_after_sigterm stores_for_ever few_pages_wait many_pages_wait
  forced_by_signal forced_without_ost blocked_write aborted_while_waiting)
side_by_side run_case "${cases[@]}"
