# The whole system against a model; see tools/soak --help. The short form has all clients, and the actions and faults that
# need no lease to expire. The full form draws from all kinds.
# Sanitized: it takes the daemons through most of their code, with faults.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
[ -e /dev/fuse ] || skip "there is no /dev/fuse"
unshare --net --mount true || skip "no network namespace can be made here"
seeded
soak() { "$ROOT/tools/soak" --build "$build" --dir "$WORK" --seed "$seed" "$@"; }
"$ROOT/tools/soak" mutants --list >/dev/null # Their patches still apply.

if [ "$TRAINFS_FORM" = short ] && [ -z "${TRAINFS_SANITIZER:-}" ]; then
  soak --seconds 6 --mdts 2 --osts 3 --without actions,faults,scan \
    --with clients,snapshot,restore-tree,migrate,kill-migration,kill-oss
  exit
fi
losetup --find >/dev/null || skip "this machine has no loop devices"
need_program restic restic
if [ -n "${TRAINFS_SANITIZER:-}" ]; then
  soak --seconds 300 --mdts 2 --without migrate-to-pool \
    --with clients,snapshot,restore,restore-during-empty,migrate,kill-oss,kill-mds,dead-disk,rot-and-crash,parity
else
  soak --seeds 2
fi
