# tfs mirror adds and removes copies, finds copies that are corrupt or away, and waits for them.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/migration.sh
. "$ROOT/test/lib/harness/migration.sh"
start_racks 3
"$tfs" setstripe --copies 1 -S 128K "$mnt"
put 1M file

echo "-- extend and split"
"$tfs" mirror extend -q -N "$mnt/file"
expect_soon 2 object_count "$mnt/file"
refused 22 "it has 2 copies, and the limit is 3" "$tfs" mirror extend -N2 "$mnt/file"
"$tfs" mirror split -q -d "$mnt/file"
expect_soon 1 object_count "$mnt/file"
refused 22 "must keep at least one" "$tfs" mirror delete "$mnt/file"
"$tfs" mirror extend -q -N 2 "$mnt/file"
expect_soon 3 object_count "$mnt/file"
expect 131072 "$tfs" getstripe -S "$mnt/file"
reads_back file
refused 4 "add -d" "$tfs" mirror split "$mnt/file"
refused 4 "no IDs" "$tfs" mirror split --mirror-id 1 -d "$mnt/file"
refused 4 "same pool" "$tfs" mirror extend -N -p flash "$mnt/file"
refused 21 "tfs migrate --copies" "$tfs" mirror extend "$mnt"

echo "-- verify"
"$tfs" setstripe --copies 3 -c 2 "$mnt/sparse"
printf end | dd of="$mnt/sparse" bs=1 seek=1T status=none
expect "$mnt/sparse: ok" "$tfs" mirror verify -v "$mnt/sparse"
expect '{"bytes_read":3145728,"failures":0,"files_released":0,"files_verified":1}' "$tfs" mirror verify --json "$mnt/file"
flip_bit "$(replicas_of "$mnt/file" ost2)" 70000
# An object that was just written may have no stored checksums yet. Its copies then merely differ.
refused 5 "'$mnt/file': component 1, stripe 0: the copy .*OST 2" "$tfs" mirror verify "$mnt"
if [ "$TRAINFS_FORM" = full ]; then
  "$tfs" setstripe --copies 3 "$mnt/settled"
  put_at 0 1M settled
  await_settled
  flip_bit "$(replicas_of "$mnt/settled" ost1)" 70000
  refused 5 "the copy on OST 1: corrupt" "$tfs" mirror verify "$mnt/settled"
  rm "$mnt/settled"
fi
rm "$mnt/file"

echo "-- resync"
expect "" "$tfs" mirror resync "$mnt"
minicluster stop ost1
lacks_copy() { ! "$tfs" mirror resync --timeout 0 "$mnt" 2>/dev/null; }
until_true 60 lacks_copy
refused 110 "2 of 3 copies available, OST 1 is offline" "$tfs" mirror resync --timeout 0 "$mnt/sparse"
refused 112 "2 of 3 copies available" "$tfs" mirror verify "$mnt/sparse"
printf more >>"$mnt/sparse"
minicluster start ost1
"$tfs" mirror resync --timeout 2m "$mnt/sparse"
expect "" "$tfs" mirror verify "$mnt/sparse"
