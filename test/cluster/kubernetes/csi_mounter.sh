# Mounts outlive the mounter's container, and the next mounter adopts their clients. A mount that does end is reported.
# shellcheck source=test/lib/harness/csi.sh
. "$ROOT/test/lib/harness/csi.sh"
groups=$(findmnt -nt cgroup2 -o TARGET | head -n 1)
[ -n "$groups" ] || skip "there is no cgroup2"
groups+=/trainfs-csi-$$
start_cluster 1
mkdir -p "$groups/pod" 2>/dev/null || skip "no cgroup can be made here"
after_stop+=(remove_groups)
is_empty() { grep -qx 'populated 0' "$1/cgroup.events"; }
remove_groups() { echo 1 >"$groups/cgroup.kill" && until_true 60 is_empty "$groups" && find "$groups" -depth -type d -delete; }
log=$cluster/log/csi-mounter.log

# A container runtime kills all processes in the container's cgroup, and deletes its files.
enter_container() { pgrep -P "${container[mounter]}" >"$groups/pod/cgroup.procs"; }
remove_container() {
  echo 1 >"$groups/pod/cgroup.kill"
  stop_container mounter KILL
  until_true 60 is_empty "$groups/pod"
  rm -r "$WORK/program"
}

mounter_options=(--client-cgroup "$groups/clients")
start_driver
enter_container
grep -q 'outlive this pod' "$log" || fail "the mounter cannot detach its clients"
succeeds create a 8
a=$(id_of a)
flags=cache_size=16M succeeds publish "$a" one
ls -d "$WORK"/cache/*/trainfs-cache >/dev/null
start_reader one
exec 3>"$pods/one/written"
echo before >&3

echo "both pods of the node are killed, and then the client crashes"
stop_container node KILL
remove_container
reader_goes_on
kill -KILL "$(mount_detail "$pods/one" client_pid)"
reader_goes_on
echo after >&3
exec 3>&-
expect $'before\nafter' cat "$(data_of a)/written"

echo "the next mounter gets the client's log and program, and upgrades the client"
client=/bin/true start_mounter
cmp "$client" "$WORK/program/trainfs-client"
until_true 60 grep -q 'was ended by SIGKILL; starting a new one' "$log"
start_plugin node
until_true 60 grep -q 'handed the mount to the new client program' "$log"
stop_container mounter TERM
reader_goes_on
stop_reader
start_mounter

echo "a mount whose supervisor is killed is reported, and a new pod works"
flags=cache_size=16M succeeds publish "$a" one
kill -KILL "$(mount_detail "$pods/one" supervisor_pid)"
expect_soon ClientExited condition one
flags=cache_size=16M succeeds publish "$a" two
flags=cache_size=16M refused '^Unavailable: ClientExited.*recreate the pod' publish "$a" one
flags=cache_size=16M succeeds publish "$a" one # Otherwise the kubelet's backoff would delay the volume's new pods.
expect $'before\nafter' cat "$pods/two/written"

echo "a mounter without clients leaves nothing on the node"
for pod in one two; do succeeds unpublish $pod; done
until_true 60 is_empty "$groups/clients"
stop_container mounter TERM
[[ ! -e $groups/clients && ! -e $node/state/home ]] || fail "the clients' cgroup or root directory is left"

echo "without cgroup v2, the clients run in the mounter's container"
mounter_options=(--client-cgroup "$WORK/clients")
start_mounter
grep -q 'end with this pod.*not a directory of cgroup v2' "$log" || fail "the mounter did not warn"
succeeds publish "$a" three
succeeds unpublish three
