# The trash keeps nothing below an excluded directory, also on another MDT, and no deleted snapshot. `empty` removes a file
# for good, and says where its data remains.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # More servers would slow the short form down.
# shellcheck source=test/lib/harness/trash.sh
. "$ROOT/test/lib/harness/trash.sh"
up_options=(--mdts 2)
start_with_trash 2
scratch=$mnt/scratch home=$mnt/home

echo "-- exclude and include"
"$tfs" mkdir -i 0 "$scratch" "$scratch/near"
"$tfs" mkdir -i 1 "$scratch/far"
"$tfs" mkdir -i 0 "$scratch/far/back"
"$tfs" mkdir -c 2 "$scratch/far/striped"
# count_kept DIRECTORY: removes eight new files there, and prints how many the trash had.
count_kept() {
  echo data | tee "$1"/{1..8} >/dev/null
  rm "$1"/{1..8}
  outcome empty "$1" | cut -d' ' -f2
}
# An MDT caches what another has said of the directories above.
all_keep() { for directory in "" /near /far /far/back /far/striped; do expect_soon "$1" count_kept "$scratch$directory"; done; }
expect "$scratch is excluded from the trash" "$tfs" trash exclude "$scratch"
all_keep 0
until_true 60 no_objects
refused 0 "stays excluded from the trash, because $scratch is" "$tfs" trash include "$scratch/far"
refused 1 "$scratch is excluded from the trash" "$tfs" trash restore "$scratch/far/1"
mv "$scratch/far" "$mnt/moved"
expect_soon 8 count_kept "$mnt/moved/back"
mv "$mnt/moved" "$scratch/far"
"$tfs" trash include "$scratch"
all_keep 8

echo "-- an excluded directory comes back empty, and stays excluded"
"$tfs" mkdir -i 1 "$mnt/cache"
"$tfs" trash exclude "$mnt/cache"
echo data >"$mnt/cache/file"
rm -r "$mnt/cache"
expect "1 0 1 bypassed:cache" outcome restore "$mnt/cache"
expect 0 count_kept "$mnt/cache"

echo "-- snapshots"
"$tfs" mkdir -i 0 "$home"
"$tfs" mkdir -i 1 "$home/far"
for name in before secret far/secret far/file linked; do head -c 200K /dev/urandom >"$home/$name"; done
ln "$home/linked" "$home/far/link"
rm "$home/before"
"$tfs" snapshot create "$home" one >/dev/null
expect $'far\nlinked\nsecret' ls "$home/.snapshots/one"
expect home/before entries "$home"

echo "-- empty"
rm "$home/secret" "$home/far/secret" "$home/far/link"
expect "0 0 0" outcome empty "$home" --older-than 1h
expect "0 1 0" outcome empty "$home/before"
expect "0 1 0 still_shared:home/far/secret" outcome empty "$home/far/secret"
refused 0 "the snapshot $home/.snapshots/one still has $home/secret" "$tfs" trash empty "$home/secret"
expect "0 1 0 still_linked:home/far/link" outcome empty "$home/far/link"
for name in before secret far/secret far/link; do expect "1 nothing" outcome restore "$home/$name"; done
cmp "$home/linked" "$home/.snapshots/one/linked"

echo "-- a deleted snapshot is not kept, and takes nothing from the trash"
cp "$home/far/file" file
rm "$home/far/file"
"$tfs" snapshot delete "$home" one
expect home/far/file entries "$home"
fsck_is_clean
expect "0 1 0" outcome restore "$home/far/file"
minicluster remount "$mnt"
cmp file "$home/far/file"

echo "-- empty frees the space"
rm -r "$home" "$scratch" "$mnt/cache"
"$tfs" trash empty "$mnt"
expect "" entries "$mnt"
until_true 60 no_objects
fsck_is_clean
