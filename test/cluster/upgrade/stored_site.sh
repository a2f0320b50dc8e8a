# The snapshots of a cluster that release 7139e2c wrote can be read, restored and deleted, at its feature level and after
# `tfs upgrade`, which protects them and takes them off the quotas. In the full form, which needs restic, its backups and
# its recovery checkpoint are restored too, and its repository takes a new backup.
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

echo "-- the other commands at level 7"
until_true 60 levels_are 7/7
describe "$mnt/tree" >expected/third
"$tfs" snapshot create "$mnt/tree" third
equals "$mnt/tree/.snapshots/third" expected/third
grep -q '^third .* complete$' <("$tfs" snapshot list "$mnt/tree") || fail "the new snapshot is not listed"
expect "" find "$mnt/tree" -name .snapshots
"$tfs" rm -r "$mnt/tree/deep/er"
echo new >"$mnt/tree/new"
expect $'- deep/er\n- deep/er/plain\n+ new' "$tfs" snapshot diff "$mnt/tree" third
"$tfs" snapshot restore --delete "$mnt/tree" third
equals "$mnt/tree" expected/third
"$tfs" snapshot delete "$mnt/tree" third

if [ "$TRAINFS_FORM" = full ]; then
  echo "-- backups"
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
fi

echo "-- after the upgrade"
# The inodes of user 1234 that count for the quota, but that no walk finds.
charged_in_snapshots() {
  local used listed
  used=$("$tfs" quota -u 1234 --json "$mnt" | python3 -c 'import json, sys; print(json.load(sys.stdin)[0]["inodes"]["used"])')
  listed=$(find "$mnt" -uid 1234 -printf '%i\n' | sort -u | wc -l)
  echo $((used - listed))
}
[ "$(charged_in_snapshots)" -gt 0 ] || fail "the snapshots of the release are not charged"
until_true 60 "$tfs" upgrade "$mnt"
until_true 60 levels_are "$newest"
is_uncharged() { [ "$(charged_in_snapshots)" = 0 ]; }
until_true 60 is_uncharged
second=$mnt/tree/.snapshots/second
for path in "$second" "$second/deep" "$second/wide"; do fails_with "Read-only file system" chattr -i "$path"; done
equals "$second" expected/snapshot-second
differences=$("$tfs" snapshot diff "$mnt/tree" second)
grep -qx "M mixed" <<<"$differences" || fail "the differences are: $differences"
"$tfs" snapshot restore --delete "$mnt/tree" second
expect "" "$tfs" snapshot diff "$mnt/tree" second
equals "$mnt/tree" expected/snapshot-second
equals "$mnt/tree/deep/.snapshots/inner" expected/snapshot-inner
"$tfs" snapshot delete "$mnt/tree" second
"$tfs" snapshot delete "$mnt/tree/deep" inner
for path in "$mnt"/tree{,/deep}/.snapshots; do [ ! -e "$path" ] || fail "$path is left"; done
until_true 60 is_uncharged
[ "$TRAINFS_FORM" = short ] || fsck_is_clean
