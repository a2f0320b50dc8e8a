# A mount with a restricted key reads clones whose source is gone or out of reach, and writes shared files. Its users
# make, restore and delete their own snapshots.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
start_cluster 2
install -d -o 1234 "$mnt/team"
head -c 200000 /dev/urandom >original
for name in kept gone; do
  install -o 1234 original "$mnt/$name"
  "$tfs" clone "$mnt/$name" "$mnt/team"
done
rm "$mnt/gone"
minicluster mount "$WORK/limited" -o "key=$(make_key limited --path /team --uid 1234 --gid 1234)" >/dev/null
for name in kept gone; do
  cmp original "$WORK/limited/$name"
  echo more >>"$WORK/limited/$name"
  cmp <(cat original - <<<more) "$mnt/team/$name"
done
cmp original "$mnt/kept"
cp "$tfs" tfs
chmod 755 "$WORK"
as_user() { env -u TRAINFS_KEY setpriv --reuid 1234 --regid 1234 --clear-groups "$@"; }
minicluster mount "$WORK/squashed" -o "key=$(make_key squashed --root-squash)" >/dev/null
minicluster mount "$WORK/tenant" -o "key=$(make_key tenant --path /team)" >/dev/null
"$tfs" snapshot create "$mnt/team" administrators >/dev/null
for top in "$WORK/limited" "$WORK/squashed/team"; do
  ! "$tfs" snapshot create "$top" roots 2>said || fail "root has made a snapshot of $top"
  grep -q "'roots' of $top: the mount's key does not let you" said || fail "$(cat said)"
done

use_snapshots() { # DIRECTORY COMMAND_OF_TFS...
  local top=$1
  shift
  "$@" snapshot create "$top" one >/dev/null
  rm "$mnt/team/kept"
  echo changed >>"$mnt/team/gone"
  expect $'M gone\n- kept' "$@" snapshot diff "$top" one
  "$@" snapshot restore "$top" one >/dev/null
  "$@" clone "$top/kept" "$top/copy"
  for name in kept gone copy; do cmp <(cat original - <<<more) "$top/$name"; done
  "$@" snapshot restore --delete "$top" administrators >/dev/null
  expect $'gone\nkept' ls "$mnt/team"
  refused 1 "root made" "$@" snapshot delete "$top" administrators
  "$@" snapshot delete "$top" one
  expect administrators ls -A "$mnt/team/.snapshots"
}
use_snapshots "$WORK/limited" as_user ./tfs
use_snapshots "$WORK/squashed/team" as_user ./tfs
use_snapshots "$WORK/tenant" "$tfs"

echo "-- a clone needs the right to read its source"
install -m 600 original "$mnt/team/secret"
for top in "$WORK/limited" "$WORK/squashed/team"; do
  refused 13 "Permission denied" as_user ./tfs snapshot create "$top" two
done
install -d -m 777 "$mnt/open"
! "$tfs" clone "$WORK/squashed/team/secret" "$WORK/squashed/open/copy" 2>/dev/null || fail "a squashed root has cloned it"
expect "" ls -A "$mnt/open"
