# Queued renames and links survive a crash of the client process, and a failover. An eviction loses them, and the file that
# was to be replaced stays. A write that an OST refuses fails the rename.
# Full only: it waits for a takeover, an election and an eviction.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/side_by_side.sh
. "$ROOT/test/lib/harness/side_by_side.sh"
# shellcheck source=test/lib/harness/rebalancing.sh
. "$ROOT/test/lib/harness/rebalancing.sh"

# shellcheck disable=SC2317 # They are called by name.
{
  survive() {
    local victim node
    mount_options=uring=off
    start_cluster 1 "$mnt" "$WORK/other"
    for victim in client leader; do
      mkdir "$mnt/$victim"
      node=$(await_leader)
      python3 -m queued_renames survive "$mnt/$victim" "$WORK/other/$victim" "$(minicluster pid "$node")" $victim
    done
    minicluster start "$node"
    evicted_nobody
    ! grep "may have been lost" "$cluster/log/client0.log" || fail "a change has failed"
    rm -r "$WORK"/other/{client,leader}
    until_true 60 no_objects
  }
  evict() {
    local name
    cluster_without mds-replicas # The workload stops the only MDS.
    start_cluster 1 "$mnt" "$WORK/other"
    mkdir "$mnt/top"
    name=$(python3 -m queued_renames leave_queued "$mnt/top" "$(minicluster pid mds0)")
    freeze client0
    minicluster kill mds0 # The batches in its sockets go with it.
    minicluster start mds0
    expect old cat "$WORK/other/top/$name/state"
    thaw
    until_true 60 grep -q "lost change: /top/$name/state " "$cluster/log/client0.log"
    python3 -m queued_renames is_lost "$mnt/top/$name"
    "$tfs" fsck "$WORK/other"
  }
  refuse() {
    cluster_without manager copies # The only OST becomes full.
    small_osts 512 0
    start_cluster 1 "$mnt"
    until_true 60 caching "$mnt"
    python3 -m queued_renames refused "$mnt" "$cluster/ost0"
  }
  check() {
    up_options=(--queued-renames)
    "$1"
  }
}
side_by_side check survive evict refuse
