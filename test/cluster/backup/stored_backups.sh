# Stored backups with manifests of version 2, deltas, quota limits and a checkpoint of two MDTs are restored.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It only receives the files.
# shellcheck source=test/lib/backup/backups.sh
. "$ROOT/test/lib/backup/backups.sh"
tar --numeric-owner -xpf "$ROOT/test/samples/backups2.tar.xz"
start_cluster 2
write_policy_with_password
grep -qx delta <(backup_fields form list) || fail "the sample has no delta"
backup restore --settings --to "$mnt"
files_equal "$mnt/tree" expected
! rm "$mnt/tree/fixed" || fail "the append-only flag is not restored"
grep -Eq '^ *7 ' <("$tfs" project "$mnt/tree/renamed/checkpoints/second") || fail "the project is not restored"
grep -qw 1234 <("$tfs" quota -p 7 "$mnt") || fail "the limit is not restored"
mkdir mdt0 mdt1
"$build/tools/mkfs.trainfs" --fsname=trainfs --mdt --replica mdt0
"$build/tools/mkfs.trainfs" --fsname=trainfs --mdt --replica --index=1 --mgsnode="$(mds_address)" mdt1
for target in mdt0 mdt1; do
  "$tfs" recover restore --policy "$policy" "$target"
  "$build/src/mds/trainfs-mds" --check "$target"
done
