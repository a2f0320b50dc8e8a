# tfs client: --all visits each client once, a mount that is dead, hidden, stopped or cannot be restarted does not stop the
# others, and each gets a clear message.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/containers/own_mounts.sh
. "$ROOT/test/lib/containers/own_mounts.sh" # or --all would restart the clients of other tests
# shellcheck source=test/lib/harness/restart.sh
. "$ROOT/test/lib/harness/restart.sh"
# shellcheck source=test/lib/harness/as_user.sh
. "$ROOT/test/lib/harness/as_user.sh"

echo "-- the command line"
expect "no trainfs file system is mounted" "$tfs" client restart --all
expect "[]" "$tfs" client status --json
refused 4 "give an action" "$tfs" client
refused 4 "tfs clients evict" "$tfs" client evict node1
refused 4 "give the mounts to restart, or --all" "$tfs" client restart
refused 4 "not both" "$tfs" client restart --all /
for wrong in 0 soon 2h -1 ""; do refused 4 "from 1s to 1h" "$tfs" client restart --all --timeout "$wrong"; done
refused 1 "only root can restart" user_tfs client restart --all
refused 1 "not on a mounted trainfs" "$tfs" client restart "$WORK"
refused 1 "No such file" "$tfs" client status "$WORK/missing"

spaced="$WORK/with space" covered=$WORK/covered
start_cluster 1 "$mnt" "$spaced" "$covered"
# fields KEY... <JSON: a line for each mount, sorted, without the directory of the test.
fields() {
  python3 -c 'import json, sys
for line in sorted(" ".join(str(each[key]) for key in sys.argv[1:]) for each in json.load(sys.stdin)): print(line)' "$@" |
    sed "s|$WORK/||"
}
outcomes() { # STATUS ARGUMENT...
  local status=0
  "$tfs" client "${@:2}" --json >result 2>errors || status=$?
  [ $status = "$1" ] || fail "exit status $status: $(cat errors)"
  fields mounted_on outcome <result | paste -sd,
}

echo "-- bind mounts, and several paths of one mount"
mkdir "$mnt/part" bind part
mount --bind "$mnt" bind
mount --bind "$covered/part" part
mount -t tmpfs cover "$covered"
at_exit+=("umount -ql $WORK/bind $WORK/part $covered")
expect "covered restarted,mnt restarted,with space restarted" outcomes 0 restart --all
ln -s "$mnt/part" link
expect "mnt restarted,missing not_found" outcomes 1 restart bind missing link mnt/
expect "2 1 1" echo "$(mount_detail "$mnt" restarts) $(mount_detail "$spaced" restarts) $(mount_detail part restarts)"
said=$("$tfs" client restart "$spaced")
[[ $said == "$spaced: restarted after a pause of "*" ms; version $(mount_detail "$spaced" client_version)" ]] || fail "$said"

echo "-- status"
for each in "$mnt" "$spaced"; do until_true 60 has_one_client "$each"; done # minicluster pid prints the oldest
"$tfs" client status --json "$mnt" >result
expect "$(minicluster pid client0) $(mount_detail "$mnt" supervisor_pid) 2 0 True same" \
  fields client_pid supervisor_pid restarts crashes restartable installed_program <result
user_tfs client status --json "$mnt" >result
expect "2 None" fields restarts installed_program <result
grep -qE '^  restartable +yes$' <("$tfs" client status "$mnt") || fail "$("$tfs" client status "$mnt")"
# The client refuses, not only tfs.
refused 1 "not permitted" as_user /usr/bin/python3 -c \
  'import fcntl, os, sys; fcntl.ioctl(os.open(sys.argv[1], 0), 0xC300747C, bytes(768))' "$mnt"

echo "-- mounts that fail"
umount part
freeze client1
# The substitution ends only when no process has the pipe any more.
said=$("$tfs" client restart --timeout 1 "$spaced" 2>&1) && fail "a stopped client was restarted"
[[ $said == *"did not respond within 1s"* ]] || fail "$said"
if [ "$TRAINFS_FORM" = full ]; then
  expect "covered hidden,mnt restarted,with space unresponsive" outcomes 1 restart --all --timeout 10
fi
thaw
expect 2 mount_detail "$spaced" restarts
minicluster kill client1
expect "covered hidden,mnt restarted,with space dead" outcomes 1 restart --all
grep -q "covered: another mount hides it" errors || fail "$(cat errors)"
grep -q "with space: its client has exited; unmount it" errors || fail "$(cat errors)"
expect "covered hidden,mnt running,with space dead" outcomes 1 status

echo "-- FUSE over io_uring"
if [ -e /sys/module/fuse/parameters/enable_uring ]; then
  mkdir uring
  mount_by_hand uring=on "$WORK/uring"
  restart_fails uring unsupported "io_uring (option uring); it keeps running"
  "$tfs" client status --json uring >result
  expect "running False" fields outcome restartable <result
  processes=$(processes_of uring)
  kill -KILL "$(mount_detail uring client_pid)"
  # shellcheck disable=SC2086
  until_true 60 have_exited $processes
  expect "uring dead" outcomes 1 status uring
else
  skip_part "the kernel has no FUSE over io_uring"
fi
