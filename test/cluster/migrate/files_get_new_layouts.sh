# tfs migrate restripes files and trees. All but the layout stays, options that are not given keep their values, and only
# users with the right to do so can move a file.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/migration.sh
. "$ROOT/test/lib/harness/migration.sh"
start_racks 4
"$tfs" setstripe --copies 1 -S 64K "$mnt"
"$tfs" pool new cold "$mnt"
"$tfs" pool add cold "OST[2-3]" "$mnt"

echo "-- the inode, its times, its links and its handles stay"
put 1M file
ln "$mnt/file" "$mnt/link"
touch -d '2020-01-02 03:04:05' "$mnt/file"
identity() { stat -c '%i %s %h %a %x %y %z' "$mnt/file"; }
before=$(identity) layout=$(layout_of "$mnt/file")
expect "$mnt/file: 1.0 MiB
would move 1 file (1.0 MiB)" "$tfs" migrate --dry-run -c 4 "$mnt/file"
expect "$layout" layout_of "$mnt/file"
exec 3<"$mnt/link" 4<>"$mnt/file"
expect "moved 1 file (1.0 MiB)" "$tfs" migrate -c 4 "$mnt/file" "$mnt/link"
expect "$before" identity
expect 4 "$tfs" getstripe -c "$mnt/link"
expect 65536 "$tfs" getstripe -S "$mnt/file"
expect_soon 4 object_count "$mnt/file"
printf new >&4
printf new | dd of="$WORK/model/file" conv=notrunc status=none
cmp - "$WORK/model/file" <&3 || fail "an old handle reads other data"
exec 3<&- 4>&-

echo "-- files that are in place are skipped"
expect "0 1 0" summary -c 4 "$mnt/file"
expect "0 1 0" summary -c -1 "$mnt/file"
expect "1 0 0" summary -c 4 --force "$mnt/file"
expect "1 0 0" summary "$mnt/file"

echo "-- what is not given stays"
expect "1 0 0" summary -c 1 --copies 2 "$mnt/file"
expect "1 0 0" summary -p cold "$mnt/file"
expect_soon $'2\n3' osts_of "$mnt/file"
expect "1 0 0" summary -S 128K "$mnt/file"
grep -q 'stripe_size=131072 stripe_count=1 .*copies=2 pool=cold' <(layout_of "$mnt/file") || fail "$(layout_of "$mnt/file")"
expect "1 0 0" summary -o 1,0 --copies 1 "$mnt/file"
expect_soon $'0\n1' osts_of "$mnt/file"
expect "0 1 0" summary -o 1,0 "$mnt/file"
expect "1 0 0" summary -E 256K -c 1 -E -1 -c 2 "$mnt/file"
expect 2 "$tfs" getstripe --component-count "$mnt/file"
put 300K other
expect "1 0 0" summary --copy "$mnt/file" "$mnt/other"
expect 2 "$tfs" getstripe --component-count "$mnt/other"

echo "-- a copy comes to a node or a rack"
"$tfs" migrate -q -o 0 "$mnt/other"
expect "1 0 0" summary --to-node node2 "$mnt/other"
expect_soon 2 osts_of "$mnt/other"
expect "0 1 0" summary --to-rack rack2 "$mnt/other"
expect "1 0 0" summary --to-rack rack1 --copies 2 "$mnt/other"
expect "0 1 0" summary --to-node node1 "$mnt/other"

echo "-- a tree with empty, sparse and data-on-MDT files"
mkdir -p "$mnt/tree/sub"
for number in 1 2 3 4 5 6; do put 70K tree/sub/$number; done
put 0 tree/empty
put_at 3M 100K tree/sparse
for name in small mixed; do "$tfs" setstripe -E 64K -L mdt -E -1 --copies 1 "$mnt/tree/$name"; done
put_at 0 1K tree/small
put_at 0 200K tree/mixed
printf end | dd of="$mnt/tree/huge" bs=1 seek=1T status=none
ln "$mnt/tree/sparse" "$mnt/tree/sub/sparse"
ln -s ../other "$mnt/tree/symlink"
mkfifo "$mnt/tree/fifo"
expect "11 0 0" summary -c 3 --force "$mnt/tree"
expect "0 11 0" summary -c 3 "$mnt/tree"
expect end tail -c 3 "$mnt/tree/huge"
(($(du -sk "$mnt/tree" | cut -f1) < 2048)) || fail "holes were filled: $(du -ak "$mnt/tree")"
grep -q pattern=mdt <(layout_of "$mnt/tree/mixed") || fail "the part on the MDT is gone"

echo "-- errors name the file, and the others still move"
refused 2 "'$mnt/absent': No such file" "$tfs" migrate -c 2 "$mnt/absent" "$mnt/tree/sparse"
expect 2 "$tfs" getstripe -c "$mnt/tree/sparse"
refused 22 "neither a file nor a directory" "$tfs" migrate -c 2 "$mnt/tree/fifo"
refused 25 "not on a trainfs" "$tfs" migrate -c 2 "$WORK/piece"
refused 22 "pool.*warm" "$tfs" migrate -p warm "$mnt/tree"
refused 22 "OST 9 does not exist" "$tfs" migrate -o 9 "$mnt/tree"
refused 22 "node 'node9' has no OST" "$tfs" migrate --to-node node9 "$mnt/tree"
refused 22 "cannot be moved to the MDT" "$tfs" migrate -E 64K -L mdt -E -1 "$mnt/other"
refused 22 "do not fit its components" "$tfs" migrate -S 1M "$mnt/file"
refused 27 "ends before the file" "$tfs" migrate -E 64K "$mnt/file"
refused 20 "omit -m" "$tfs" migrate -m 0 "$mnt/file"
expect "" "$tfs" migrate -c 1 -d -m 0 "$mnt/tree"

echo "-- rights"
cp "$tfs" "$WORK/tfs"
chmod 755 "$WORK"
as_user() { setpriv --reuid=65534 --regid=65534 --groups=4242 "$WORK/tfs" migrate -q "$mnt/other"; }
chmod 644 "$mnt/other"
refused 13 "only root, its owner" as_user
chgrp 4242 "$mnt/other"
chmod 664 "$mnt/other"
as_user
setfacl -m user:65534:r "$mnt/other"
refused 13 "only root, its owner" as_user
chmod 660 "$mnt/other"
setfacl -m user:65534:rw,group::r "$mnt/other"
as_user
chown 65534 "$mnt/other"
chmod 400 "$mnt/other"
as_user
mkdir "$WORK/ro"
mount_by_hand ro "$WORK/ro"
refused 30 "Read-only" "$tfs" migrate "$WORK/ro/other"

all_reads_back
fsck_is_clean
