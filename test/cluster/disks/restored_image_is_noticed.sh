# An OST that returns from an image of its last run is resynced, also under another MDS leader. If a single copy has changed since
# the image, the MDS refuses the OST however often it starts.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
cluster_without mds-replicas manager # A restart of the only MDS stands for a failover.
start_racks 3
until_true 60 "$tfs" setstripe --copies 3 -c 1 -i 0 "$mnt/replicated"
"$tfs" setstripe --copies 1 -c 1 -i 0 "$mnt/single"
put_at 0 100K replicated
await_settled

# loses_changes NAME...: leaves ost0 down. No mark on another OST shows what it lacks.
loses_changes() {
  local name
  freeze ost0
  python3 -m disk_damage copy "$cluster/ost0" image
  thaw
  for name in "$@"; do put_at 0 200K "$name"; done
  await_settled
  minicluster kill ost0
  python3 -m disk_damage copy image "$cluster/ost0"
}
has_left_its_chains() { grep -q "OST 0 offline" <(mds_log); }

loses_changes replicated
until_true 60 has_left_its_chains
restart mds
minicluster start ost0
await_healthy
await_equal_replicas 3
all_reads_back

loses_changes single replicated
for attempt in 1 2 3 4 5 6; do
  "$build/src/oss/trainfs-oss" --key "$cluster/keys/server.key" --data-listen=127.0.0.1:0 "$cluster/ost0" 2>"refused$attempt" &
  server=$!
  until_true 60 grep -qs "has lost changes of files that have only one copy" "refused$attempt"
  kill $server
  wait $server
done
fails_with "accept-older-copy" "$tfs" health "$mnt"
start_with ost0 --accept-older-copy
await_healthy
reads_back replicated
