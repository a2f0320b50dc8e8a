# A mount with a restricted key reads clones whose source is gone or out of reach, and writes shared files. It makes none.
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
refused 13 "restricted key" as_user ./tfs snapshot create "$WORK/limited" one
refused 13 "restricted key" as_user ./tfs clone "$WORK/limited/kept" "$WORK/limited/copy"
