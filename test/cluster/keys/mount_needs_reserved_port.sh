# Without keys, the root of a rootless container cannot mount, unless the parameter reserved-port is off.
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It is about a file system without keys.
rootless=(setpriv --reuid=65534 --regid=65534 --clear-groups unshare -Urm)
"${rootless[@]}" true || skip "there are no unprivileged user namespaces"
[ "$(cat /proc/sys/net/ipv4/ip_unprivileged_port_start)" -ge 1024 ] || skip "every user may use reserved ports"
chmod 755 "$WORK"
start_cluster 1
cp "$build/src/fuse_client/trainfs-client" .
mkdir other

# The directory to mount is missing, so the client stops after it has got a session, whoever may use /dev/fuse.
try() { timeout 100 "${rootless[@]}" ./trainfs-client -o connect_timeout=200 "$(mds_address):/trainfs/missing" other 2>said; }
status=0
try || status=$?
[ $status = 1 ] || fail "status $status: $(cat said)"
[ "$(wc -l <said)" = 1 ] || fail "expected one line: $(cat said)"
grep -q "access denied: .*port" said || fail "the port is not named: $(cat said)"

"$tfs" set_param reserved-port=0 "$mnt"
! try || fail "a missing directory was accepted"
grep -q "cannot mount a directory .*No such file" said || fail "there was no session: $(cat said)"
