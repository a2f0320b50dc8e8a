# Each verb of tfs trash, as each kind of user under each kind of key. trash_access.py has the table.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # More servers would slow the short form down.
# shellcheck source=test/lib/harness/as_user.sh
. "$ROOT/test/lib/harness/as_user.sh"
# shellcheck source=test/lib/harness/trash.sh
. "$ROOT/test/lib/harness/trash.sh"
up_options=(--auth --mdts 2)
start_with_trash 1
"$tfs" mkdir -i 1 -m 755 "$mnt/team"
mount_key() { minicluster mount "$WORK/$1" -o "key=$(make_key "$@")" >/dev/null; } # NAME OPTION...
mount_key directory --path /team
mount_key squash --root-squash
mount_key read-only --read-only
mount_key owner --uid 2001 --gid 2001
mount_key member --uid 2002 --gid 2002 --groups 3000

echo "-- a key for a directory reaches nothing outside"
touch "$mnt/outside"
rm "$mnt/outside"
expect outside entries "$mnt"
expect "" entries "$WORK/directory"
expect "1 nothing" outcome restore "$WORK/directory" --all
expect "0 0 0" outcome empty "$WORK/directory"
refused 18 "same mount" "$tfs" trash restore "$mnt/outside" --to "$WORK/directory/inside"
expect outside entries "$mnt"

echo "-- the table"
python3 "$ROOT/test/cluster/trash/trash_access.py" "$WORK"

echo "-- a read-only bind mount, and root without its capabilities"
mkdir view
at_exit+=("umount -ql $WORK/view")
mount --bind -o ro "$mnt" view
expect "$WORK/view/outside" entries "$WORK/view/outside"
for verb in restore empty; do
  refused 30 "read-only" "$tfs" trash $verb "$WORK/view/outside"
  refused 1 "needs the capabilities" setpriv --bounding-set=-dac_override,-fowner "$tfs" trash $verb "$mnt/outside"
done
umount view
expect outside entries "$mnt/outside"
fsck_is_clean
