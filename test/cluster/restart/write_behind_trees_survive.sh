# Write-behind: queued mkdirs, rmdirs, symlinks and attributes survive a crash of the client process, and a failover.
# Full only: it waits for elections and for a takeover.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
other=$WORK/other
up_options=(--write-behind)
mount_options=uring=off
start_cluster 1 "$mnt" "$other"
mkdir "$mnt/top"

for victim in client leader; do
  echo "-- the $victim dies"
  node=$(await_leader)
  python3 -m queued_trees "$mnt/top" "$other/top" "$(minicluster pid "$node")" $victim
done
minicluster start "$node"
expect 1 grep -c "asynchronous creates and unlinks of the previous client" "$cluster/log/client0.log"
evicted_nobody
! grep "may have been lost" "$cluster/log/client0.log" || fail "a change has failed"
rm -r "$other/top"
until_true 60 no_objects
