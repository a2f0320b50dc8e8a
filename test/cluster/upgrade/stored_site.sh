# The snapshots of a cluster that release 7139e2c wrote can be read, restored and deleted. In the full form, which needs
# restic, its backups and its recovery checkpoint are restored too, and its repository takes a new backup.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
[ "$TRAINFS_FORM" = short ] || need_program restic restic
in_own_network "$0" "$@" # The targets store the addresses that their servers had.
keep_in_memory "$cluster"
tar --numeric-owner -xpf "$ROOT/test/samples/7139e2c-site.tar.xz"
start_cluster 3

equals "$mnt/tree" expected/latest
equals "$mnt/tree/deep/.snapshots/inner" expected/snapshot-inner
equals "$mnt/tree/.snapshots/first" expected/snapshot-first
fails_with "Read-only file system" touch "$mnt/tree/.snapshots/first/wide"
"$tfs" snapshot restore "$mnt/tree" first
for name in wide deep/er/plain; do cmp "$mnt/tree/$name" "$mnt/tree/.snapshots/first/$name"; done
"$tfs" snapshot delete "$mnt/tree" first
echo more >>"$mnt/tree/mixed"
equals "$mnt/tree/.snapshots/second" expected/snapshot-second
[ "$TRAINFS_FORM" = full ] || exit 0

write_policy_with_password
backup verify
backup restore --to "$mnt/latest"
equals "$mnt/latest/tree" expected/latest
backup restore --time "@$(<expected/earlier-time)" --to "$mnt/earlier"
equals "$mnt/earlier/tree" expected/earlier
mkdir recovered
"$build/tools/mkfs.trainfs" --fsname=trainfs --mdt --replica recovered
"$tfs" recover restore --policy "$policy" recovered
"$build/src/mds/trainfs-mds" --check recovered

describe "$mnt/tree" >expected/now
backup run
backup restore --to "$mnt/now" tree
equals "$mnt/now/tree" expected/now
fsck_is_clean
