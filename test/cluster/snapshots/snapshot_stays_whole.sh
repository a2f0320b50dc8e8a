# Root, the owner and another user try every mutating call and tfs command on snapshots, on .snapshots and on their parents,
# through mounts with each kind of key. The snapshots do not change. The short form runs a share of the commands.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # The rules do not depend on them.
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
# shellcheck source=test/lib/harness/as_user.sh
. "$ROOT/test/lib/harness/as_user.sh"
up_options=(--mdts 2)
start_cluster 2

# The modes allow everything, so that the kernel leaves the decisions to the MDS.
data=$mnt/team/home/data
"$tfs" mkdir -i 0 "$mnt/team"
mkdir -p "$data"/{directory,empty} "$mnt/team/scratch"
head -c 200000 /dev/urandom >"$data/file"
"$tfs" setstripe -E 64K -L mdt -E -1 "$data/directory/small"
echo small >"$data/directory/small"
ln "$data/directory/small" "$data/link"
ln -s file "$data/symlink"
setfattr -n user.label -v value "$data" "$data"/{directory,empty,file,link}
chown -hR 2001:3001 "$mnt/team"
chmod -R a+rwX "$mnt/team"
"$tfs" snapshot create "$data" roots >/dev/null
user_tfs snapshot create "$data" owners >/dev/null
chmod 777 "$data/.snapshots"

mount_with() { minicluster mount "$WORK/$1" -o "key=$(make_key "$@")" >/dev/null; } # NAME OPTION_OF_THE_KEY...
mount_with directory --path /team
mount_with squash --root-squash
mount_with user --uid 2001 --gid 3001
mount_with read-only --read-only
python3 -m snapshot_changes "$WORK/tfs" "$(by_form 16 1)" full="$mnt/team" directory="$WORK/directory" \
  squash="$WORK/squash/team" user="$WORK/user/team" read-only="$WORK/read-only/team"

"$tfs" snapshot delete "$data" roots owners
fsck_is_clean
