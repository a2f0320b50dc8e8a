# A live client is evicted with queued changes and buffered writes. Each call that builds on them fails once, also after a
# crash of the client, and the log names the paths.
# Sanitized: the ledger is filled and read by the MDS thread, data workers and callers
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/restart.sh
. "$ROOT/test/lib/harness/restart.sh"
cluster_without mds-replicas copies manager # The job stops the only MDS and the only OSS.
start_cluster 1 "$mnt" "$WORK/other"
ost=$(minicluster pid ost0)
health_shows_loss() { grep -q changes_lost <("$tfs" health --json "$WORK/other"); }

for round in $(by_form crash "plain crash"); do
  mkfifo "$round.go"
  python3 -m lost_changes "$mnt/$round" "$(minicluster pid mds0)" "$ost" <"$round.go" >"$round.said" &
  job=$!
  exec 3>"$round.go"
  until_true 120 grep -q queued "$round.said"
  freeze client0
  kill -CONT "$ost"
  minicluster kill mds0 # The batch in its socket goes with it.
  minicluster start mds0
  expect "" find "$WORK/other/$round" -name nothing
  thaw
  for path in "published/rank/shard (creation)" "locked/lock (creation)" "log (data)"; do
    until_true 60 grep -q "lost change: /$round/[0-9]/$path" "$cluster/log/client0.log"
  done
  if [ "$round" = crash ]; then
    crash_client "$mnt"
    restart mds0 # It forgets the first report.
    until_true 60 health_shows_loss
  fi
  echo >&3
  wait $job
  rm -r "${mnt:?}/$round"
done
