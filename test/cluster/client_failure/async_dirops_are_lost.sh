# Mount option async_dirops: one client is killed and one is evicted, both with queued creates and unlinks. What they had
# synced survives, the rest is gone with its objects, and the evicted client reports the loss at fsync.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without mds-replicas # Its workload stops the only MDS.
cluster_without write-behind # It checks the guarantees of the mount options alone.
evicted=$WORK/evicted killed=$WORK/killed other=$WORK/other
mount_options=async_dirops,writeback
start_cluster 1 "$evicted" "$killed" "$other"
mkdir "$other/one" "$other/two"

mkfifo go
python3 -m async_dirops queue_changes "$(minicluster pid mds0)" "$evicted/one/dir" "$killed/two/dir" <go >said &
writer=$!
exec 3>go
until_true 120 grep -q queued said
freeze client0
minicluster kill client1
# The batches in its sockets go with it.
minicluster kill mds0
minicluster start mds0

for directory in "$other"/{one,two}/dir; do
  expect "$(printf '%s\n' empty synced unlinked)" ls "$directory"
  expect synced cat "$directory/synced"
done
grep -q "is evicted: it did not return a held directory" "$cluster/log/mds0.log" || fail "no eviction for a hold"

thaw
echo >&3
wait $writer
expect EIO tail -n 1 said
grep -q "asynchronous creates and unlinks may have been lost" "$cluster/log/client0.log" || fail "the loss is not logged"
expect "$(printf '%s\n' empty synced unlinked)" ls "$evicted/one/dir"

"$tfs" fsck "$other"
rm -r "$evicted"/{one,two}
until_true 60 no_objects
