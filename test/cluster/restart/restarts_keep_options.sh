# A new client has the options of its predecessor: a restricted key, a subdirectory, a remount and the metrics port.
# A planned restart keeps the page cache. With -o writeback, buffered writes survive a crash too.
# The short form leaves out the key and the subdirectory.
# shellcheck disable=SC2317 # The functions are called by name.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/restart.sh
. "$ROOT/test/lib/harness/restart.sh"
# shellcheck source=test/lib/harness/side_by_side.sh
. "$ROOT/test/lib/harness/side_by_side.sh"
# shellcheck source=test/lib/harness/pinned_pages.sh
. "$ROOT/test/lib/harness/pinned_pages.sh"
data=$WORK/data
head -c 1M /dev/urandom >"$data"
# holds_data DESCRIPTOR: without the page cache.
holds_data() {
  python3 -c 'import os, sys
file = int(sys.argv[1])
os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
sys.stdout.buffer.write(os.pread(file, 1 << 30, 0))' "$1" | cmp - "$data"
}
fails_with() { # TEXT COMMAND...
  ! "${@:2}" 2>said || fail "${*:2} has succeeded"
  grep -q "$1" said || fail "${*:2}: $(cat said)"
}

page_cache() {
  mount_options=nolocal_reads
  start_cluster 1
  cp "$data" "$mnt/open"
  cp "$data" "$mnt/closed"
  minicluster remount "$mnt"
  until_true 60 caching "$mnt"
  exec 5<"$mnt/open"
  cmp "$data" "$mnt/open"
  cmp "$data" "$mnt/closed"
  pin_pages "$mnt/open" "$mnt/closed"
  [ "$(counter "$mnt" bytes.read)" -ge $((2 << 20)) ] || fail "the counter does not count these reads"
  for round in $(seq "$(by_form 2 20)"); do
    # Each restart has an access time to send first.
    echo unread >"$mnt/$round"
    expect unread cat "$mnt/$round"
    restart_client "$mnt" --json >result
    grep -q '"kept_caches": true' result || fail "$(cat result)"
    cmp "$data" "$mnt/open"
    cmp "$data" "$mnt/closed"
    expect 0 counter "$mnt" bytes.read
  done
  exec 5<&-
}

restricted_key() {
  up_options=(--mdts 2)
  start_cluster 1
  "$tfs" mkdir -i 1 "$mnt/team"
  mkdir "$mnt/team/sub" limited
  cp "$data" "$mnt/team/sub/file"
  cp "$(make_key team --path /team --read-only)" team.key
  "$build/src/fuse_client/trainfs-client" -o key=team.key,log_file=log "$(cluster_source)/team/sub" limited
  at_exit+=("umount -ql $WORK/limited")
  exec 5<limited/file
  for how in restart crash; do
    replace_client $how limited
    holds_data 5
    expect file ls limited
    cmp "$data" limited/file
    fails_with "Read-only" touch limited/new
  done
  mv team.key away.key
  restart_fails limited failed team.key
  holds_data 5
  exec 5<&-
}

remount_and_metrics() {
  up_options=(--metrics)
  start_cluster 1
  local address options
  address=$(minicluster status --json | python3 -c 'import json, sys; print(json.load(sys.stdin)[-1]["metrics"])')
  metrics() {
    python3 -c 'import sys, urllib.request; print(urllib.request.urlopen(sys.argv[1]).read().decode())' "http://$address/metrics" |
      sed -nE 's/^trainfs_client_(restarts|crashes)_total\S* /\1=/p' | sort -r | xargs
  }
  change_options ro,readahead_kb=64 "$mnt"
  options=$(grep -F " $mnt " /proc/mounts)
  restart_client "$mnt"
  expect_soon "restarts=1 crashes=0" metrics
  crash_client "$mnt"
  expect_soon "restarts=1 crashes=1" metrics
  expect 65536 mount_detail "$mnt" readahead_bytes
  expect "$options" grep -F " $mnt " /proc/mounts
  fails_with "Read-only" touch "$mnt/new"
  change_options rw "$mnt"
  restart_client "$mnt"
  touch "$mnt/new"
}

write_back() {
  mount_options=writeback,nowrite_behind
  start_cluster 1
  python3 - "$mnt" <<'PYTHON'
import itertools, os, sys
from restarts import Restarter, counter, until
mount, restarter, names = sys.argv[1], Restarter(), itertools.count()

def with_buffered_write():
    """Returns a file that has "old" on its OST and "new" in the client."""
    files = []
    def is_buffered():
        files.append(os.open(f"{mount}/{next(names)}", os.O_RDWR | os.O_CREAT))
        os.write(files[-1], b"old")
        os.fsync(files[-1])
        requests = counter(mount, "ost.requests")
        os.write(files[-1], b"new")
        return counter(mount, "ost.requests") == requests
    until(is_buffered, "a write is buffered")
    return files[-1]

file = with_buffered_write()
restarter.restart(mount)
os.fsync(file)
assert os.pread(file, 100, 0) == b"oldnew"
file = with_buffered_write()
restarter.crash(mount)
os.fsync(file)
assert os.pread(file, 100, 0) == b"oldnew"
os.pwrite(file, b"again", 3)
os.fsync(file)
assert os.pread(file, 100, 0) == b"oldagain"
PYTHON
}

run() { "$1"; }
read -ra cases <<<"page_cache remount_and_metrics write_back $(by_form "" "restricted_key")"
side_by_side run "${cases[@]}"
