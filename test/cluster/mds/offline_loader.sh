# An MDT that fill-mdt has loaded offline is consistent, and every step of test/long/large_mdt.py works on it.
# Full only: it restarts the MDSs several times.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
[ -e /dev/fuse ] || skip "there is no /dev/fuse"
need_program restic restic
TRAINFS_TEST_WITHOUT="" "$ROOT/test/long/large_mdt.py" "$WORK/sizes" --files 102500 --rounds 1 --any-speed
