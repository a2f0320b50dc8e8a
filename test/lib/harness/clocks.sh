# Wrong wall clocks for single processes (test/lib/preload/stepped_clock.cc). Source it after lib.sh.
# shellcheck shell=bash disable=SC2154
year=$((365 * 86400))

# set_clocks SECONDS NAME...: these clocks are that far ahead from now on.
set_clocks() {
  python3 -c '
import os, struct, sys
for name in sys.argv[3:]:
    os.write(os.open(f"{sys.argv[1]}/{name}", os.O_WRONLY | os.O_CREAT), struct.pack("q", int(sys.argv[2]) * 10**9))
' "$cluster/clocks" "$@"
}

# Restarts the cluster with a clock for each node. The mounts return too.
use_stepped_clocks() {
  minicluster down
  TRAINFS_BUILD=$build python3 -c 'import sys, stepped_clocks; stepped_clocks.SteppedClocks(sys.argv[1])' "$cluster"
  minicluster up >/dev/null
}

# with_clock SECONDS PROGRAM...
with_clock() {
  set_clocks "$1" program
  LD_PRELOAD=$build/test/libstepped_clock.so TRAINFS_STEPPED_CLOCK=$cluster/clocks/program "${@:2}"
}

# is_dated YEARS PATH...: each mtime and ctime is that far ahead, within half an hour.
is_dated() {
  local times time
  times=$(stat -c '%Y %Z' "${@:2}") || return
  for time in $times; do
    [ $(((time - EPOCHSECONDS - $1 * year) / 1800)) = 0 ] || return 1
  done
}
