# Mount option async_dirops: a successor sends the creates and unlinks that a killed client had queued, exactly once, and ends
# its holds. A planned restart does not wait for a stream of them to end.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without mds-replicas # The MDS that hangs must execute or lose the batch in its socket.
cluster_without write-behind # It checks the guarantees of the mount option alone.
other=$WORK/other
mount_options=async_dirops,uring=off
start_cluster 1 "$mnt" "$other"
mkdir "$mnt/top"
crash() {
  echo "-- a crash: $1"
  python3 -m restarted_dirops crash "$mnt/top" "$other/top" "$(minicluster pid mds0)" "$1"
}

crash executed
crash lost
expect 2 grep -c "asynchronous creates and unlinks of the previous client" "$cluster/log/client0.log"

echo "-- planned restarts"
python3 -m restarted_dirops restarts "$mnt/top" "$other/top" "$(by_form 1 20)"
if [ "$TRAINFS_FORM" = full ]; then
  echo "-- crashes at any moment"
  python3 -m restarted_dirops crashes "$mnt/top" "$other/top" 20
fi
evicted_nobody
! grep -v "was ended by SIGKILL\|has taken over" <(logged error "$cluster"/log/{mds0,client0}.log) || fail "a change has failed"

if [ "$TRAINFS_FORM" = full ]; then
  crash evicted
  grep -q "may have been lost" <(logged error "$cluster/log/client0.log") || fail "the loss is not logged"
fi

rm -r "$other/top"
until_true 60 no_objects
