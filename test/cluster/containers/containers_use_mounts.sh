# What docs/operators/containers.md says about bind mounts, propagation, user namespaces, tfs, the Slurm prolog and a client in a
# container. unshare and setpriv stand in for the container runtimes.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It decides which program gets which key.
# shellcheck source=test/lib/containers/own_mounts.sh
. "$ROOT/test/lib/containers/own_mounts.sh"
chmod 755 "$WORK"
mkdir -p "$WORK"/{bin,data,parent,host/trainfs,host/inner}
cp "$tfs" "$WORK/bin" # other users may have no access to the build
export PATH=$WORK/bin:$PATH LC_ALL=C
host=$WORK/host data=$WORK/data parent=$WORK/parent client=$build/src/fuse_client/trainfs-client
mount --bind "$host" "$host"
mount --make-shared "$host" # as systemd does for /
up_options=(--auth)
start_cluster 1
source=$(cluster_source) key=$cluster/keys/client.key
unset TRAINFS_KEY
mkdir -m 1777 "$mnt/shared"
echo hello >"$mnt/shared/file"

declare -A outer=() inner=()
# container NAME SCRIPT: runs SCRIPT in new mount and PID namespaces, which then stay.
container() {
  unshare --mount --propagation "${propagation:-slave}" --pid --fork --kill-child sh -ec \
    "mount --make-private /proc; mount -t proc proc /proc; $2; touch '$WORK/$1.ready'; exec sleep 600" 2>"$WORK/$1.log" &
  outer[$1]=$!
  at_exit=("end_container $1" "${at_exit[@]}")
  until_true 60 started "$1"
  inner[$1]=$(pgrep -P "${outer[$1]}")
}
started() { [ -e "$WORK/$1.ready" ] || ! { kill -0 "${outer[$1]}" || fail "$1: $(cat "$WORK/$1.log")"; }; }
end_container() {
  [ -n "${outer[$1]}" ] || return 0
  kill -9 "${inner[$1]:-${outer[$1]}}"
  wait "${outer[$1]}" || true
  outer[$1]=
}
inside() { nsenter -t "${inner[$1]}" -m -p "${@:2}"; }
refused() { # WORDS COMMAND...
  local said
  said=$("${@:2}" 2>&1) && fail "${*:2} succeeded"
  [[ $said == *"$1"* ]] || fail "${*:2}: $said"
}
mount_on_host() { "$client" -o "key=$key,log_file=$WORK/log" "$source" "$host/${1:-trainfs}"; }
at_exit+=("umount -lcq $host/trainfs" "umount -lcq $host/inner")

echo "-- the host mounts later"
container private "mount --rbind --make-rprivate $host/trainfs $data"
container slave "mount --rbind --make-rslave $host $parent; mount -o remount,bind,ro $parent"
mount_on_host
expect '' inside private ls "$data"
expect hello inside slave cat "$parent/trainfs/shared/file"
inside slave touch "$parent/trainfs/shared/written" # ro does not extend to a mount that arrives later

echo "-- a read-only bind mount of a directory"
container reader "mount --bind -o ro $host/trainfs/shared $data; mount --make-rslave $data"
refused "Read-only file system" inside reader touch "$data/new"
echo changed >"$mnt/shared/written"
expect changed inside reader cat "$data/written"

echo "-- the host remounts read-only"
change_options ro "$host/trainfs"
refused "Read-only file system" inside slave touch "$parent/trainfs/shared/new"
change_options rw "$host/trainfs"

echo "-- the host unmounts, and mounts again"
old=$(stat -c %d "$host/trainfs")
umount "$host/trainfs"
expect '' inside slave ls "$parent/trainfs"
mount_on_host
expect hello inside slave cat "$parent/trainfs/shared/file"
[ "$(stat -c %d "$host/trainfs")" != "$old" ] || fail "the old mount has ended"
expect "$old" inside reader stat -c %d "$data"
echo again >"$mnt/shared/written"
expect again inside reader cat "$data/written"
for name in private slave reader; do end_container $name; done

echo "-- user namespaces, and tfs without a key or a network"
rootless() {
  setpriv --reuid 4321 --regid 4321 --clear-groups unshare --user --map-root-user --mount --net \
    sh -ec "mount --bind $mnt/shared $data; $1"
}
if setpriv --reuid 4321 --regid 4321 --clear-groups unshare --user --map-root-user true; then
  expect "0 $(cat /proc/sys/kernel/overflowuid)" rootless "touch $data/mine; stat -c %u $data/mine $data/file | xargs"
  expect 4321 stat -c %u "$mnt/shared/mine"
  refused "Permission denied" rootless "echo more >>$data/file"
  refused "Invalid argument" rootless "chown 7 $data/mine"
  rootless "tfs setstripe -S 2M $data/striped; tfs find $data -name file; tfs stats $data >/dev/null; tfs df $data
    tfs locate $data/file; tfs quota -u 4321 $data; tfs migrate -S 4M $data/striped"
  expect 4194304 rootless "tfs getstripe -S $data/striped"
else
  skip_part "users may not create user namespaces"
fi

echo "-- the client in a container"
# Docker's default capabilities, less the one that a client with a key does not need.
capabilities=-all,+chown,+dac_override,+fowner,+fsetid,+kill,+setgid,+setuid,+setpcap,+net_raw,+sys_chroot,+mknod
capabilities+=,+audit_write,+setfcap
mount_inner="$client -o key=$key,log_file=$WORK/inner.log $source $host/inner"
refused "cannot mount on" unshare --mount sh -c "setpriv --bounding-set $capabilities $mount_inner"
refused "/dev/fuse" unshare --mount sh -c "mount -t tmpfs tmpfs /dev; touch /dev/null; $mount_inner"
propagation=unchanged container client \
  "mount -o remount,bind,ro /sys; setpriv --bounding-set $capabilities,+sys_admin $mount_inner"
expect hello cat "$host/inner/shared/file"
echo outside >"$host/inner/shared/written"
expect outside cat "$mnt/shared/written"
grep -q "read_ahead_kb cannot be written" <(tfs features "$host/inner") || fail "the client could write to /sys"

echo "-- the Slurm prolog"
sed -n '/^#!\/bin\/sh/,/^```/p' "$ROOT/docs/operators/containers.md" | sed "\$d; s|PATH=|PATH=$WORK/bin:|" >"$WORK/prolog"
prolog() { sed "s|/mnt/trainfs|$1|" "$WORK/prolog" | env -i /bin/sh; }
prolog "$host/inner"
! prolog "$data" || fail "the prolog accepts a directory without a mount"
end_container client
refused "not connected" cat "$host/inner/shared/file"
! prolog "$host/inner" || fail "the prolog accepts a dead mount"
container follower "mount --rbind --make-rslave $host $parent"
refused "not connected" inside follower cat "$parent/inner/shared/file"
mount_on_host inner
expect hello inside follower cat "$parent/inner/shared/file"
end_container follower
minicluster stop mds0
prolog "$mnt" & # a short outage of the servers must not drain every node
minicluster start mds0
wait $!
umount "$host/inner" "$host/trainfs"
