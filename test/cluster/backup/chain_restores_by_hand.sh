# The manual's commands restore a base and its deltas with restic alone.
# Full only: it tests the manual, and the short tests restore such chains with tfs
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # The commands do not use the cluster.
# shellcheck source=test/lib/backup/backups.sh
. "$ROOT/test/lib/backup/backups.sh"
start_cluster 1
echo secret >password
fast_repository nas secret
write_policy_with_password
sed -i '1a deltas = true' "$policy"
back_up() { # FORM
  local forms
  forms=$(backup_fields form run --class normal)
  expect "$1" echo "$forms"
}

odd=$'odd *[x] \\ $HOME\n\xe9'
mkdir -p "$mnt"/{old/deep,gone,becomes-file}
for name in changed disguised linked becomes-directory {old/deep,gone,becomes-file}/file "$odd" --dash; do
  echo "first $name" >"$mnt/$name"
done
ln "$mnt/linked" "$mnt/old/link"
back_up base
echo second >"$mnt/changed"
touch -r "$mnt/disguised" stamp
echo "other disguised" >"$mnt/disguised"
touch -r stamp "$mnt/disguised"
mv "$mnt/old" "$mnt/new"
rm -r "${mnt:?}"/{gone,becomes-file,becomes-directory,--dash,"$odd"}
echo file >"$mnt/becomes-file"
mkdir "$mnt/becomes-directory"
ln -s ../changed "$mnt/becomes-directory/symlink"
back_up delta
mkdir "$mnt/gone"
echo back >"$mnt/gone/other"
echo more >>"$mnt/linked"
chmod 600 "$mnt/new/deep/file"
back_up delta

manual_block restic removed >commands
restored=$WORK/by-hand
RESTIC_REPOSITORY=$WORK/nas RESTIC_PASSWORD_FILE=$WORK/password target=$restored \
  id=$(backup_fields id list --class normal | tail -n 1) bash -euo pipefail commands
diff -r --no-dereference "$mnt" "$restored"
list_files() { find "$1" ! -type d -printf '%P %y %m %n %T@\n' | sort; }
list_files "$mnt" >wanted
list_files "$restored" | diff wanted - || fail "modes, links or times differ"
