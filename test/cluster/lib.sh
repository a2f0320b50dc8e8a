# What every cluster test shares. tools/test runs each script with WORK, an empty directory of its own as the
# current directory, and ROOT, the checkout; by hand: WORK=$(mktemp -d) ROOT=$PWD bash test/cluster/FOLDER/NAME.sh
# Not `command | grep -q`, which fails if the command has more to say after the match, but `grep -q ... <(command)`.
set -euo pipefail
shopt -s inherit_errexit # A command that fails inside $(...) fails the substitution.
: "${WORK:?}" "${ROOT:?}"
cluster=$WORK/cluster mnt=$WORK/mnt
build=${TRAINFS_BUILD:-$ROOT/build}
tfs=$build/tools/tfs/tfs
export PYTHONPATH=$ROOT/test/lib/harness:$ROOT/test/lib/model:$ROOT/test/lib/preload:$ROOT/test/lib/workloads
# A bare `minicluster up` makes the smallest cluster. start_cluster adds the properties below.
export TRAINFS_DEFAULT_LAYOUT=plain TRAINFS_MANAGER=no
export TRAINFS_WEB_LISTEN=off # The web page has a fixed port, and takes up to two seconds to stop.

fail() { echo "FAILED: $*" >&2; exit 1; }
# skip REASON ends the script; skip_part REASON says that it goes on without one of its checks. tools/test reports both.
skip() { echo "skipped: $*" >&2; exit 77; }
skip_part() { echo "skipped part: $*" >&2; }

# No test sees the keys of this machine.
unset TRAINFS_KEY
export TRAINFS_KEY_DIR=$WORK/default-keys

# start_cluster makes the cluster that sites deploy, and keeps its targets in memory. shapes.py does so for Python.
#   mds-replicas  three replicas of MDT0                   manager  trainfs-manager runs
#   copies        three racks, and at least three OSTs     network  mounts have nolocal_reads
#   keys          required; every program finds its own    tmpfs    $cluster is a tmpfs, unless it exists already
#   layout        the progressive default layout           write-behind  that parameter and queued-renames are on
# cluster_without PROPERTY...|all: for a script that needs another shape. Give the reason in the same line.
cluster_without() {
  local property
  for property in "$@"; do
    [[ $property =~ ^(all|mds-replicas|copies|keys|layout|manager|network|tmpfs|write-behind)$ ]] || fail "clusters have no '$property'"
  done
  export TRAINFS_TEST_WITHOUT="${TRAINFS_TEST_WITHOUT:-} $*"
}
# The same for the short form alone. Replicas and copies double the CPU time of a script that sends many requests.
short_form_without() { [ "$TRAINFS_FORM" = full ] || cluster_without "$@"; }
# cluster_keeps PROPERTY: `all` does not include it.
cluster_keeps() { export TRAINFS_TEST_WITH="${TRAINFS_TEST_WITH:-} $1"; }
cluster_has() { # PROPERTY
  local without=" ${TRAINFS_TEST_WITHOUT:-} "
  [[ $without != *" $1 "* && ($without != *" all "* || " ${TRAINFS_TEST_WITH:-} " == *" $1 "*) ]]
}

# After `up --auth`, tfs has the admin key. The names `mds` and `ost` stand for all nodes of that kind, and `start mds`
# waits for a leader.
minicluster() {
  [[ $1 != up || " $* " != *" --auth "* ]] || export TRAINFS_KEY=$cluster/keys/admin.key
  "$ROOT/tools/minicluster" "$1" "$cluster" "${@:2}" || return
  [ "$*" != "start mds" ] || until_true 60 has_elected "$(cluster_source)"
}
has_elected() { grep -q ' leader ' <("$tfs" mds status "$1" 2>/dev/null); } # SOURCE

# make_key NAME [OPTION...]: prints the path of a new key, with those options of `tfs key create`.
make_key() {
  local file=$cluster/keys/$1.key
  "$tfs" key create "$@" -o "$file" "$(cluster_source)" >&2 || return
  echo "$file"
}
cluster_source() { echo "$({ minicluster status || true; } | awk '$1 ~ /^mds/ {print $NF}' | paste -sd,):/trainfs"; }

# by_form SHORT FULL: prints the value for this run, as in `rounds=$(by_form 3 10)`. TRAINFS_FORM is "short" (the default)
# or "full" (tools/test --full). The short form makes the same checks with fewer rounds, seconds or bytes.
export TRAINFS_FORM=${TRAINFS_FORM:-short}
[[ $TRAINFS_FORM == short || $TRAINFS_FORM == full ]] || fail "TRAINFS_FORM is '$TRAINFS_FORM'; it must be short or full"
by_form() { if [ "$TRAINFS_FORM" = short ]; then echo "$1"; else echo "$2"; fi; }

# A seed for whatever is random in a test; printed, so that a failure can be replayed.
seed=${TRAINFS_SEED:-$((RANDOM * 32768 + RANDOM))}
seeded() { RANDOM=$seed; echo "replay with TRAINFS_SEED=$seed"; }

# Commands to run at the end, whatever the outcome: at_exit+=("rm -f FILE").
at_exit=()
# The same, but after the servers have stopped and the MDTs have been checked.
after_stop=()

# Options of the mounts that start_cluster makes.
mount_options=

# More options of minicluster up. These and mount_options override the properties of the cluster.
up_options=()

# start_cluster [--manager] [OSTS [MOUNT...]]: up, with one mount at $mnt unless mounts are given.
start_cluster() {
  [ -e /dev/fuse ] || skip "there is no /dev/fuse"
  local mounts=() shape=()
  if [ "${1:-}" = --manager ]; then shape=(--manager); shift; fi
  local osts=${1:-4}
  shift || true
  for path in "${@:-$mnt}"; do mounts+=(--mount "$path"); done
  trap 'stop_cluster' EXIT
  if cluster_has mds-replicas; then shape+=(--mds 3); fi
  if cluster_has copies; then shape+=(--racks 3) osts=$((osts < 3 ? 3 : osts)); fi
  if cluster_has keys; then shape+=(--auth) TRAINFS_KEY_DIR=$cluster/keys; fi
  if cluster_has layout; then TRAINFS_DEFAULT_LAYOUT=; fi
  if cluster_has manager; then shape+=(--manager); fi
  if cluster_has write-behind && formats_newest_level; then shape+=("$(write_behind_option)"); fi
  if cluster_has network; then export TRAINFS_MOUNT_OPTIONS=nolocal_reads${TRAINFS_MOUNT_OPTIONS:+,$TRAINFS_MOUNT_OPTIONS}; fi
  [ -e "$cluster" ] || keep_in_memory "$cluster"
  minicluster up --osts "$osts" "${mounts[@]}" -o "$mount_options" "${shape[@]}" "${up_options[@]}" >/dev/null
  # A command that runs as another user would fail on that key, and never reach the check that it is meant to test.
  if cluster_has keys && [[ " ${up_options[*]} " != *" --auth "* ]]; then unset TRAINFS_KEY; fi
  # A further MDT is ready before it has registered with MDT0.
  local further=("$cluster"/mdt[0-9]*)
  [ ! -e "${further[0]}" ] || until_true 60 active_mdts "${1:-$mnt}" $((${#further[@]} + 1))
}
# False for a stored sample, a lower feature level and an older release.
formats_newest_level() {
  [[ ! -e $cluster/mds0/trainfs-target.toml && " ${up_options[*]} " != *" --feature-level "* ]] &&
    grep -q -e --write-behind <("${TRAINFS_BUILD:-$build}/tools/mkfs.trainfs" --help)
}
write_behind_option() {
  grep -m 1 -o -e --queued-renames <("${TRAINFS_BUILD:-$build}/tools/mkfs.trainfs" --help) || echo --write-behind
}
active_mdts() { [ "$("$tfs" mdts "$1" | grep -c ' ACTIVE')" -ge "$2" ]; } # MOUNT AT_LEAST
# await_osts_of_mdt1 INDEX...: an OSS learns of a further MDT only with a lease renewal.
await_osts_of_mdt1() {
  local index
  for index in "$@"; do until_true 60 grep -q "serving trainfs-OST.* of MDT0001" "$cluster/log/ost$index.log"; done
}

# keep_in_memory DIRECTORY: creates it, as a tmpfs if clusters have that property. On a disk, the syncs of one test delay
# the servers of all others.
keep_in_memory() {
  mkdir -p "$1"
  if cluster_has tmpfs; then mount -t tmpfs -o mode=755 trainfs-test "$1"; fi
}
# release_memory DIRECTORY STATUS: undoes that. The files of a failed test move to the disk.
release_memory() {
  cluster_has tmpfs && grep -qF "trainfs-test $(realpath "$1") " /proc/self/mounts || return 0
  [ "$2" = 0 ] || [ "$2" = 77 ] || cp -ax "$1" "$1.kept" || true
  umount -l "$1"
  [ ! -e "$1.kept" ] || mv -T "$1.kept" "$1"
}

# prepare_runs: for a script whose programs start their own clusters, each in $runs/NAME/cluster. They end with the script.
prepare_runs() {
  runs=$WORK/runs
  trap end_runs EXIT
  keep_in_memory "$runs"
}
end_runs() {
  local status=$?
  if timed_out; then status=124; fi
  for cluster in "$runs"/*/cluster; do [ ! -e "$cluster/run" ] || minicluster down >/dev/null 2>&1 || true; done
  release_memory "$runs" $status
}

# both_transports FUNCTION: runs it with FUSE over io_uring, where the kernel has that, and with the classic device;
# each time in an empty directory of its own, for which it starts a cluster itself.
both_transports() {
  local mode
  for mode in on off; do
    if [ $mode = on ] && [ ! -e /sys/module/fuse/parameters/enable_uring ]; then
      skip_part "the kernel has no FUSE over io_uring"
      continue
    fi
    (with_transport "$mode" "$1")
  done
}
# A function of its own, or shellcheck warns in every script that WORK was changed in a subshell.
with_transport() { # MODE FUNCTION
  echo "-- uring=$1"
  WORK=$WORK/uring-$1 cluster=$WORK/cluster mnt=$WORK/mnt mount_options=uring=$1
  mkdir "$WORK"
  cd "$WORK"
  "$2"
}

# Whether tools/test is ending the script at its time limit. After SIGTERM, $? in an EXIT trap is that of the last command
# that completed. A trap for TERM would not do: bash delays it until the foreground command ends, and that command may hang.
timed_out() { [ -e "${TRAINFS_TIMEOUT_MARKER:-}" ]; }

stop_cluster() {
  local status=$?
  if timed_out; then status=124; fi
  trap - EXIT
  for undo in "${at_exit[@]}"; do $undo || true; done
  if [ $status != 0 ] && [ $status != 77 ]; then
    for log in "$cluster"/log/*.log; do echo "--- ${log##*/}"; tail -n 15 "$log" || true; done
  fi
  minicluster down || [ $? = 3 ] || status=1 # 3: changes were lost, which many faults cause.
  [ $status != 0 ] || metadata_is_sound || status=1
  for undo in "${after_stop[@]}"; do $undo || true; done
  release_memory "$cluster" $status
  exit $status
}

# Of a cluster that is down.
metadata_is_sound() {
  local mdt checked=0
  for mdt in "$cluster"/{mds,mdt}*/mdt; do
    [ -e "$mdt" ] || continue
    checked=1
    "$build/src/mds/trainfs-mds" --check "${mdt%/mdt}" >"$WORK/check" 2>&1 && continue
    cat "$WORK/check"
    return 1
  done
  [ $checked = 1 ] || { echo "FAILED: $cluster has no MDT to check" >&2; return 1; }
}

# restart NAME...: stops each with SIGTERM and starts it again.
restart() { for name in "$@"; do minicluster stop "$name"; minicluster start "$name"; done; }
servers() { minicluster status | awk '$1 ~ /^(mds|ost)/ {print $1}'; }
address_of() { { minicluster status || true; } | awk -v name="$1" '$1 == name {print $NF}'; }
# The logs of all replicas of MDT0, any of which may have led.
mds_log() { cat "$cluster"/log/mds[0-9].log; }
# Of 127.0.0.1, also while a node is down.
mds_port() { { minicluster status || true; } | sed -n 's/^mds0 .*://p'; }
mds_address() { echo "127.0.0.1:$(mds_port)"; }

# mount_by_hand OPTIONS DIRECTORY: a mount that minicluster does not know of; a failure may leave it busy.
mount_by_hand() {
  local options=log_file=$WORK/log source
  if cluster_has network; then options+=,nolocal_reads; fi
  if cluster_has mds-replicas; then source=$(cluster_source); else source=$(mds_address):/trainfs; fi
  "$build/src/fuse_client/trainfs-client" -o "$options,$1" "$source" "$2"
  at_exit+=("umount -ql $2")
}
# change_options OPTIONS DIRECTORY: of a mount that stays.
change_options() { "$build/src/fuse_client/trainfs-client" -o "remount,$1" "$2"; }

# The node that leads MDT0; fails while none does.
leader() {
  local address
  address=$("$tfs" mds status --json "$mnt" | python3 -c '
import json, sys
print(*[each["address"] for each in json.load(sys.stdin) if each["role"] == "leader"])') || true
  [ -n "$address" ] && { minicluster status || true; } | awk -v at="$address" '$NF == at { print $1 }'
}
leads() { [ -n "$(leader)" ]; }
# Waits for a leader and prints it. After `leads`, a second query could fall into an election.
await_leader() { until_true 60 grep_leader; }
grep_leader() { grep . <(leader); }

# freeze NAME: its processes stand still until thaw, at the latest at the end of the test.
frozen=""
freeze() {
  local pid
  frozen=$(minicluster pid "$1")
  at_exit+=(thaw)
  kill -STOP $frozen
  for pid in $frozen; do until_true 60 stands_still "$pid"; done # the other threads go on until one has taken the signal
}
stands_still() { ! grep -qs '^State:.[RS]' /proc/"$1"/task/*/status; }
thaw() { [ -z "$frozen" ] || kill -CONT $frozen; frozen=""; }

# depose kill|stop|freeze|transfer NAME: another one leads soon; bring_back undoes it.
depose() {
  case $1 in
    transfer) "$tfs" mds transfer "$mnt" ;;
    freeze) freeze "$2" ;;
    *) minicluster "$1" "$2" ;;
  esac
}
bring_back() {
  case $1 in
    transfer) ;;
    freeze) thaw ;;
    *) minicluster start "$2" ;;
  esac
}

# scaled SECONDS: for a limit that only detects a hang, as in `timeout "$(scaled 60)"`. Emulation and sanitizers set the factor.
scaled() { echo $(($1 * ${TRAINFS_TIME_FACTOR:-1})); }

# until_true SECONDS COMMAND...: polls; fails loudly when the scaled time is over.
until_true() {
  local end=$((SECONDS + $1 * ${TRAINFS_TIME_FACTOR:-1}))
  shift
  until "$@"; do
    [ $SECONDS -lt $end ] || fail "not within its time: $*"
    sleep 0.1
  done
}

# capture COMMAND...: sets `captured` to its output and errors, and `captured_status` to its exit status.
# After `||`, bash would ignore `set -e`, and a function would go on after a failed step.
capture() {
  local -
  set +e
  captured=$(set -e; "$@" 2>&1)
  captured_status=$?
}

# expect WANTED COMMAND...: the command succeeds and prints exactly that.
expect() { expect_status 0 "$@"; }

# fails_with TEXT COMMAND...: the command fails, and its output contains the text.
fails_with() {
  local said
  ! said=$("${@:2}" 2>&1) || fail "succeeded: ${*:2}"
  [[ $said == *"$1"* ]] || fail "${*:2}: '$said' does not contain '$1'"
}

# expect_failure STATUS WANTED COMMAND...: the command exits with that status, which is not 0, and prints exactly that.
expect_failure() {
  [[ $1 =~ ^[1-9][0-9]*$ ]] || fail "expect_failure: '$1' is not the exit status of a failure"
  expect_status "$@"
}
expect_status() { # STATUS WANTED COMMAND...
  local captured captured_status
  capture "${@:3}"
  [ "$captured" = "$2" ] || fail "${*:3}: expected '$2', got '$captured' and status $captured_status"
  [ "$captured_status" = "$1" ] || fail "${*:3}: exited with status $captured_status, not $1"
}

# expect_soon WANTED COMMAND...: as expect, for a counter or a log that can lag behind the event.
expect_soon() {
  local captured captured_status end=$((SECONDS + 60 * ${TRAINFS_TIME_FACTOR:-1}))
  while [ $SECONDS -lt $end ]; do
    capture "${@:2}"
    [[ $captured_status != 0 || $captured != "$1" ]] || return 0
    sleep 0.1
  done
  expect "$@"
}

# count_lines GREP_ARGUMENT...: as `grep -c`, but it also succeeds if it prints 0. `|| true` would hide a missing file.
count_lines() { grep -c "$@" || [ $? = 1 ]; }

# counter MOUNT NAME: one of what `tfs stats` shows.
counter() {
  getfattr --only-values -n system.trainfs.stats "$1" 2>/dev/null |
    awk -v name="$2" '$2 == name {print $3; found = 1} END {exit !found}' ||
    { echo "$1 has no counter $2" >&2; return 1; }
}

# mds_reads MOUNT: its requests for entries, attributes and data. Unlike mds.questions, this leaves out releases, holds and
# reports of heat, which the client sends in the background.
mds_reads() {
  getfattr --only-values -n system.trainfs.stats "$1" 2>/dev/null |
    awk '$2 ~ /^mds\.(lookup|getattr|readdir|open|readlink|read|getxattr|listxattr)$/ {sum += $3} END {printf "%.0f\n", sum}'
}

# set_write_behind 0|1 MOUNT...: sets the parameter, and waits until these mounts follow it.
set_write_behind() {
  local mount
  "$tfs" set_param "write-behind=$1" "$2"
  for mount in "${@:2}"; do expect_soon "$1" counter "$mount" write_behind.enabled; done
}

# mount_detail MOUNT NAME: the text of a line of `tfs features`, such as client_pid or supervisor_pid. Unlike getfattr,
# which calls stat(2), it works while the MDS is down.
mount_detail() {
  "$tfs" features "$1" | awk -v name="$2" '$1 == name {sub(/^ *[^ ]+ +/, ""); print; found = 1} END {exit !found}' ||
    { echo "$1 does not report $2" >&2; return 1; }
}

# no_objects: the OSTs store no object. False also if their directories cannot be listed.
no_objects() {
  local found
  found=$(find "$cluster"/ost*/objects -type f) && [ -z "$found" ]
}

# logged LEVEL FILE...: prints the log lines of that level ("warning", "error"); false if there are none. A test that wants
# none must also provoke one, to prove that it would have seen it.
logged() { grep -h "\] $1: " "${@:2}"; }

# evicted_nobody: no MDS has evicted a client. evicted_client_goes_on.sh provokes the line.
evicted_nobody() {
  local logs
  logs=$(cat "$cluster"/log/md*.log) || fail "$cluster has no log of an MDS"
  ! grep "is evicted" <<<"$logs" || fail "a client was evicted"
}

# lock_waits MOUNT N: exactly N requests of that mount wait for locks of files.
lock_waits() {
  [ "$(counter "$1" lock.waits)" = "$2" ]
}

# Whether the mount may cache: no other is at work.
caching() { grep -q "^caching.yes" <(getfattr --only-values -n system.trainfs.features "$1" 2>/dev/null); }
