# A mount that cannot reach its servers ends in bounded time and says why.
. "$ROOT/test/cluster/lib.sh"
cluster_without all # No other server may stand in for one that is down.
mkdir "$mnt"
if timeout 60 "$build/src/fuse_client/trainfs-client" 127.0.0.1:1:/trainfs "$mnt" 2>"$WORK/error"; then fail "it mounted"; fi
grep -q "within 10 seconds" "$WORK/error" || fail "it did not time out: $(cat "$WORK/error")"
grep -q "127.0.0.1:1" "$WORK/error" || fail "the error does not name the server: $(cat "$WORK/error")"
mountpoint -q "$mnt" && fail "something is mounted"

# The wrong file system name is refused by name, at once.
start_cluster 1
port=$(mds_port)
mkdir "$WORK/other"
timeout 60 "$build/src/fuse_client/trainfs-client" -o connect_timeout=600 "127.0.0.1:$port:/wrongfs" "$WORK/other" 2>"$WORK/error" && fail "it mounted"
grep -q "cannot mount" "$WORK/error" || fail "a wrong name was not refused at once: $(cat "$WORK/error")"
grep -q wrongfs "$WORK/error" || fail "the error does not name the file system: $(cat "$WORK/error")"
