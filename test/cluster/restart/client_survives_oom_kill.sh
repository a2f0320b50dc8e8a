# The OOM killer takes the client, and never its supervisor. A process with an open file goes on.
# Full only: it needs a memory cgroup of its own, and makes the kernel log an OOM kill.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/restart.sh
. "$ROOT/test/lib/harness/restart.sh"
start_cluster 1

top=$(findmnt -nt cgroup -O memory -o TARGET || findmnt -nt cgroup2 -o TARGET) || skip "there are no cgroups"
group=${top%%$'\n'*}/trainfs-oom-$$
mkdir "$group" || skip "no cgroup can be made here"
remove_group() { (until_true 60 rmdir "$group" 2>/dev/null); }
after_stop+=(remove_group)
if [ -e "$group/memory.limit_in_bytes" ]; then
  echo 256M >"$group/memory.limit_in_bytes"
  echo 0 >"$group/memory.swappiness"
elif [ -e "$group/memory.max" ]; then
  echo 256M >"$group/memory.max"
  [ ! -e "$group/memory.swap.max" ] || echo 0 >"$group/memory.swap.max"
else
  skip "cgroups have no memory controller here"
fi
in_group() (
  echo $BASHPID >"$group/cgroup.procs"
  exec "$@"
)

there=$WORK/there
mkdir "$there"
in_group choom -n 100 -- "$build/src/fuse_client/trainfs-client" -o "log_file=$WORK/log" "$(cluster_source)" "$there"
at_exit+=("umount -ql $there")
supervisor=$(mount_detail "$there" supervisor_pid)
at_exit=("kill $supervisor" "${at_exit[@]}") # An open file would keep it in the cgroup.
# The supervisor can exempt itself only with CAP_SYS_RESOURCE.
if choom -n -1000 true 2>/dev/null; then expect -1000 cat "/proc/$supervisor/oom_score_adj"; fi
head -c 4M /dev/urandom >data
cp data "$there/file"
exec 5<"$there/file"

for round in 1 2; do
  client=$(mount_detail "$there" client_pid)
  expect 100 cat "/proc/$client/oom_score_adj"
  choom -n 1000 -p "$client" # or the kernel would choose the process that fills the memory
  in_group python3 -c 'import os, select, sys
client, hoard = os.pidfd_open(int(sys.argv[1])), []
while not select.select([client], [], [], 0.005)[0]:
    hoard.append(b"x" * (1 << 20))' "$client" || true # The kernel may kill it as well.
  until_true 60 has_crashed "$there" $round
  cmp data /dev/fd/5
done
cmp data - <&5
exec 5<&-
expect "$supervisor" mount_detail "$there" supervisor_pid
grep -qsE '^oom_kill [1-9]' "$group"/memory.{oom_control,events} || fail "the OOM killer has not run"
