# A new leader has no OSTs at first. `tfs rebalance` must not take that for an even fill.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # The test restarts the only MDS.
# shellcheck source=test/lib/harness/rebalancing.sh
. "$ROOT/test/lib/harness/rebalancing.sh"
# shellcheck source=test/lib/harness/restart.sh
. "$ROOT/test/lib/harness/restart.sh"

up_options=(--ost-term 600) # The OSTs that stand still must not count as down.
small_osts 128 0 1
start_cluster --manager 1
write_files "$mnt/files" 60 1024
minicluster add

pids=("$(minicluster pid ost0)" "$(minicluster pid ost1)")
at_exit+=("kill -CONT ${pids[*]}")
kill -STOP "${pids[@]}"
minicluster kill mds0
minicluster start mds0
expect_soon manager0 manager_status manager

"$tfs" rebalance "$(cluster_source)" >outcome 2>&1 &
command=$!
has_begun() { have_exited $command || [ "$(manager_status job message 2>/dev/null)" = "measuring the OSTs" ]; }
until_true 60 has_begun
sleep 8 # Nothing must happen. The MDS waits 5 s for space reports, and then the manager has to ask again.
! have_exited $command || fail "the job has ended without the OSTs: $(cat outcome)"
kill -CONT "${pids[@]}"
wait $command || fail "tfs rebalance: $(cat outcome)"
has_moved || fail "the job has ended without a move: $(cat outcome)"
until_true 60 is_balanced 0 1
files_are_intact || fail "data differs"

echo "-- a job that can measure no OST is not done"
for index in 0 1; do minicluster stop ost$index; done
fails_with "all OSTs of the job are down" "$tfs" rebalance "$(cluster_source)"
