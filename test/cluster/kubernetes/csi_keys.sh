# The CSI driver takes keys from Secrets, keeps them private, honours their limits, and follows a rotation.
# shellcheck source=test/lib/harness/csi.sh
. "$ROOT/test/lib/harness/csi.sh"
up_options=(--auth)
start_cluster 1
# A detached client sees its key through a mount of its own.
[ "$TRAINFS_FORM" != full ] || detach_clients || skip_part "no cgroup v2 can be made here"
start_driver
admin=$cluster/keys/admin.key
a=$(id_of a)

echo "missing and unsuitable keys"
refused 'key' create a 8
key=$cluster/keys/client.key refused '^PermissionDenied.*needs an admin key' create a 8
head -n 4 "$admin" >"$WORK/truncated.key"
key=$WORK/truncated.key refused '^InvalidArgument.*does not hold a usable key' create a 8
refused '^InvalidArgument.*entry "key"' call Controller.DeleteVolume "\"volumeId\": \"$a\", \"secrets\": {\"admin.key\": \"x\"}"
key=$admin succeeds create a 8
key=$admin succeeds create b 8

echo "a key for one directory"
team=$(make_key team --path /kubernetes/volumes/a --uid 1000)
key=$team succeeds publish "$a" one
key=$team refused '^PermissionDenied.*limited to' publish "$(id_of b)" bad
key=$team refused '^PermissionDenied.*limited to' publish_static /kubernetes/volumes/ab bad
key=$team refused '^PermissionDenied.*limited to' publish_static / bad
touch "$pods/one/file"
expect 1000 stat -c %u "$(data_of a)/file"
expect 8 size_mib "$pods/one"
refused 'key' publish "$a" bad # A running client is of no use without its key.
key=$(make_key reader --read-only)
succeeds publish "$a" two
succeeds publish "$a" two
key=
refused 'Read-only file system' touch "$pods/two/new"
expect_soon 2 clients_of_node

echo "keys stay private"
expect $'600\n600' bash -c "stat -c %a '$node'/state/clients/*/key"
expect $'700\n700' stat -c %a "$node/state" "$WORK/controller"
for file in "$admin" "$team"; do
  grep -A2 'BEGIN PRIVATE KEY' "$file" | tail -n 1
done >"$WORK/private"
grep -qFf "$WORK/private" "$node"/state/clients/*/key || fail "the search would not find a key"
! grep -Ff "$WORK/private" "$cluster"/log/csi-*.log <(ps axeww) || fail "a key is in a log or on a command line"

echo "a repeated publication installs a rotated key, and no other"
cp "$team" "$WORK/old.key"
"$tfs" key rotate team -o "$team" "$mnt"
installed=$(dirname "$(grep -l '"team"' "$node"/state/clients/*/key.json)")/key
for key in "$team" "$WORK/old.key" "$admin" "$WORK/truncated.key"; do
  succeeds publish "$a" one
  cmp "$team" "$installed"
done
key=$team succeeds publish "$a" three
key=
expect 2 clients_of_node
if [ "$TRAINFS_FORM" = full ]; then
  "$tfs" key rotate team --grace 0 --force -o "$team" "$mnt"
  key=$team succeeds publish "$a" one
  until_true 60 touch "$pods/three/after"
  "$tfs" key revoke team "$mnt"
  expect_soon AccessDenied condition one
fi

for pod in one two three; do succeeds unpublish $pod; done
expect_soon "" ls "$node/state/clients"
key=$admin succeeds delete "$a"
