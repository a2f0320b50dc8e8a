# Two mounts write while OSSs are killed, paused and partitioned at random. This runs test/long/replica_faults.py for
# TRAINFS_FAULT_SECONDS.
# Full only: a fault must outlast a lease to have an effect.
# Duration: 120 s
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all
[ -e /dev/fuse ] || skip "there is no /dev/fuse"
unshare --net true || skip "no network namespace can be made here"
seeded
TRAINFS_BUILD=$build python3 "$ROOT/test/long/replica_faults.py" "$WORK" --seconds "${TRAINFS_FAULT_SECONDS:-90}" --seed "$seed"
