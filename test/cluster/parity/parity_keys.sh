# A test client sends bulk operations for fragments with each kind of key. A key reads only the fragments of files that it
# may read. Only the mover writes and seals a fragment, and no key or grant changes a sealed one.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It decides which program gets which key.
cluster_keeps tmpfs
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
up_options=(--auth)
mount_options=key=$cluster/keys/admin.key
start_nodes 7
"$tfs" setstripe -c 1 --copies 3 "$mnt"
put_encoded 16M team/open team/closed outside
put 16M team/plain
chmod 666 "$mnt"/team/{open,plain}
chmod 600 "$mnt/team/closed"
chown 1000 "$mnt/team/plain" # Only its owner may encode it.
save_fragments
{
  make_key read-only --read-only
  make_key directory --path /team
  make_key squash --root-squash
  make_key user --uid 1000 --gid 1000 --groups 1000
  make_key revoked
  "$tfs" key revoke revoked "$mnt"
  mkdir "$WORK/foreign"
  "$build/tools/mkfs.trainfs" --fsname=trainfs --mdt --mgs --auth --key-dir="$WORK/foreign-keys" "$WORK/foreign"
} >/dev/null
mv "$WORK/foreign-keys/trainfs.admin.key" "$cluster/keys/foreign.key"

python3 -B "$ROOT/test/probe/fragment_keys.py" "$build/test/probe/trainfs-probe" "$tfs" "$cluster" "$mnt" "$(mds_port)" ||
  fail "a key may do more or less with a fragment than it should"
await_saved_fragments
await_replicated team/plain
all_reads_back
fsck_is_clean
