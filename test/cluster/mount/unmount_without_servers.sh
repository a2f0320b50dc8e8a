# A mount ends within its bound though servers are away: with writers that wait, and without an MDS. The log says what was
# lost, and what was answered is there afterwards. With FUSE over io_uring and without.
. "$ROOT/test/cluster/lib.sh"
cluster_without all # No other server may stand in for one that is down.
. "$ROOT/test/lib/harness/side_by_side.sh"

bound=60
client_of() { # the number of the client's process
  awk '{print $1}' "$cluster/run/$1"
}
waits() { grep -Eq 'fuse|rwsem' "/proc/$1/stack"; }  # for an answer, or for one who does
gone() { [ ! -e "/proc/$1" ]; }
log() { cat "$cluster/log/client0.log"; }
ends() { # ends PID: as it should, once SIGTERM came
  local begun=$SECONDS
  kill -TERM "$1"
  until_true $bound gone "$1"
  echo "ended in $((SECONDS - begun)) s"
  ! mountpoint -q "$mnt" || fail "still mounted"
}
mount_again() { minicluster up --mount "$mnt" -o "$mount_options" >/dev/null; }

without_ost() {
  "$tfs" setstripe -c 1 -o 0 "$mnt/away"
  "$tfs" setstripe -c 1 -o 1 "$mnt/ready"

  # An OST is away. Writers and an fsync wait for it; the size of what was answered is reported all the same.
  exec 5>"$mnt/away" 6>"$mnt/ready"
  head -c 1000 "$WORK/data" >&5
  minicluster kill ost0
  local waiting=() pid i
  for i in 1 2 3; do dd if="$WORK/data" of="$mnt/away" bs=100K conv=notrunc 2>>"$WORK/said" & waiting+=($!); done
  sync "$mnt/away" 2>>"$WORK/said" & waiting+=($!)
  for pid in "${waiting[@]}"; do until_true 60 waits "$pid"; done
  cat "$WORK/data" >&6
  ends "$(client_of client0)"
  for pid in "${waiting[@]}"; do ! wait "$pid" || fail "a request that no server answered succeeded"; done
  grep -Eq "failing [1-9][0-9]* requests on $mnt that got no reply from the servers" <(log) || fail "the log does not tell of lost requests"
  exec 5>&- 6>&-
  minicluster start ost0 >/dev/null
  mount_again
  cmp "$WORK/data" "$mnt/ready"
  cmp -n 1000 "$WORK/data" "$mnt/away"
}

without_mds() {
  "$tfs" setstripe -c 1 -o 1 "$mnt/ready"
  echo earlier >"$mnt/ready"

  # No MDS: sizes are found out from the OSTs.
  exec 6>"$mnt/ready"
  cat "$WORK/data" >&6
  minicluster kill mds0
  ends "$(client_of client0)"
  grep -q "cannot report the sizes of .* files: no MDS responded\|cannot end the session: no MDS responded" <(log) ||
    fail "the log does not tell of the MDS"
  exec 6>&-
  minicluster start mds0 >/dev/null
  mount_again
  until_true 60 cmp "$WORK/data" "$mnt/ready"
}

run_case() { # FUNCTION-URING
  mount_options=uring=${1#*-}
  start_cluster 2
  head -c 300000 /dev/urandom >"$WORK/data"
  "${1%-*}"
}
cases=()
for uring in $(transports); do cases+=("without_ost-$uring" "without_mds-$uring"); done
side_by_side run_case "${cases[@]}"
