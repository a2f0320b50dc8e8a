# CSI snapshots and clones, with keys: contents, quotas, owners and layouts, protection from pods, writers, and their
# independence of the source.
# Full only: it makes many volumes, and waits for quotas and for a writer.
# shellcheck source=test/lib/containers/csi_snapshots.sh
. "$ROOT/test/lib/containers/csi_snapshots.sh"
up_options=(--auth --mdts 2 --racks 2 --write-behind)
start_cluster 2
source=$(cluster_source)
echo "{\"fileSystems\": {\"main\": {\"source\": \"$source\"}, \"other\": {\"source\": \"$source\", \"directory\": \"/other\"}}}" >"$WORK/config.json"
start_driver
key=$cluster/keys/admin.key
main='"fileSystem": "main"'
class="$main"', "stripeCount": "2", "pool": "fast", "mode": "2770", "gid": "1000"'
stored_kib() { du -sck "$cluster"/ost*/objects | awk 'END { print $1 }'; }
"$tfs" pool new fast "$mnt"
for ost in OST0000 OST0001; do "$tfs" pool add fast $ost "$mnt"; done
expect "" listed

echo "a snapshot copies no data, and counts for no quota"
succeeds create a 8 "$class"
fill_volume "$(data_of a)"
chmod 2750 "$(data_of a)" # Not the mode of the class.
describe "$(data_of a)" >"$WORK/original"
project=$(project_of "$(data_of a)")
is_charged() { [ "$(used_kib -p "$1")" -ge 4096 ]; }
until_true 60 is_charged "$project"
used=$(used_kib -p "$project") of_user=$(used_kib -u 1234) stored=$(stored_kib)
first=$(snapshot a one)
grep -Eq '"readyToUse": +true' <<<"$first" || fail "$first"
grep -Eq "\"sizeBytes\": +\"$((8 << 20))\"" <<<"$first" || fail "$first"
expect "$first" snapshot a one
equals "$(tree_of one)" "$WORK/original"
expect "$used" used_kib -p "$project"
expect "$of_user" used_kib -u 1234

echo "pods cannot reach it, and neither root nor the volume's key can change it"
tenant=$(make_key tenant --path /kubernetes/volumes/a)
key=$tenant succeeds publish "$(id_of a)" pod
[ ! -e "$pods/pod/.snapshots" ] || fail "the pod sees a snapshot"
refused 'Read-only file system' rm "$(tree_of one)/big"
mkdir "$WORK/tenant"
mount_by_hand "key=$tenant" "$WORK/tenant"
refused 'root made it' env -u TRAINFS_KEY "$tfs" snapshot delete "$WORK/tenant" "$(ls "$WORK/tenant/.snapshots")"

echo "new volumes have the files, and their own projects, in which they count in full"
succeeds restore one b 8 "$class"
succeeds clone a c 16 "$main"
[ "$(stored_kib)" -lt $((stored + 1024)) ] || fail "data was copied"
for name in b c; do
  equals "$(data_of $name)" "$WORK/original"
  own=$(project_of "$(data_of $name)")
  [ "$own" != "$project" ] || fail "$name has the project of its source"
  expect "" "$tfs" project -cr -p "$own" "$(data_of $name)"
  until_true 60 is_charged "$own"
  expect data ls -A "$store/volumes/$name"
  expect "2750 0 1000" stat -c '%a %u %g' "$(data_of $name)"
  expect "$("$tfs" getstripe -d "$(data_of a)" | tail -n 2)" bash -c "'$tfs' getstripe -d '$(data_of $name)' | tail -n 2"
done
expect "$used" used_kib -p "$project"
expect 16 size_mib "$(data_of c)"
key=$(make_key restored --path /kubernetes/volumes/b/data) succeeds publish "$(id_of b)" restored
expect 8 size_mib "$pods/restored"
cmp "$pods/restored/big" "$pods/pod/big"
echo changed >>"$pods/restored/big"
refused 'Disk quota exceeded' dd if=/dev/zero of="$pods/restored/deep/more" bs=1M count=7 conv=fsync status=none
equals "$pods/pod" "$WORK/original"
echo changed >>"$pods/pod/deep/link"
rm -r "$pods/pod/remote"
equals "$(data_of c)" "$WORK/original"
succeeds restore one d 8 "$main"', "uid": "7", "mode": "700"'
expect "700 7 1000" stat -c '%a %u %g' "$(data_of d)"
succeeds clone c e 16 "$class" # The layout of c is that of a, although its class has none.

echo "a volume that is over its limit fits its own size"
head -c 9M /dev/zero >"$(data_of d)/over"
succeeds snapshot d full
succeeds restore full f 8 "$main"
cmp "$(data_of d)/over" "$(data_of f)/over"

echo "requests that cannot be met"
succeeds restore one b 8 "$class"
refused '^AlreadyExists.*another data source' create b 8 "$class"
refused '^AlreadyExists.*another data source' clone a b 8 "$class"
refused '^AlreadyExists.*of volume a' snapshot b one
refused '^OutOfRange.*8388608 bytes' restore one bad 7 "$main"
refused '^OutOfRange.*16777216 bytes' clone c bad 8 "$main"
refused '^InvalidArgument.*layout.*"copies":2.*"pool":"fast"' restore one bad 8 "$main"', "copies": "2"'
refused '^InvalidArgument.*in file system "main".*"other"' restore one bad 8 '"fileSystem": "other"'
refused '^InvalidArgument.*in file system "main".*"other"' clone a bad 8 '"fileSystem": "other"'
refused '^InvalidArgument.*its own source' clone a a 8 "$main"
refused '^InvalidArgument.*instant or perFile' snapshot a bad '"consistency": "any"'
refused '^NotFound' restore missing bad 8 "$main"
refused '^NotFound' snapshot missing bad
refused '^NotFound.*static volume' call Controller.CreateSnapshot '"sourceVolumeId": "dataset", "name": "bad"'
key=$tenant refused '^PermissionDenied.*admin key' snapshot a bad
key=$tenant refused '^PermissionDenied.*admin key' delete_snapshot one
mv "$WORK/tenant/data" "$WORK/tenant/aside"
ln -s ../c/data "$WORK/tenant/data"
refused '^FailedPrecondition.*no directory data' clone a bad 16 "$main"
refused '^FailedPrecondition.*no directory data' snapshot a bad
rm "$WORK/tenant/data"
mv "$WORK/tenant/aside" "$WORK/tenant/data"
umount "$WORK/tenant"
expect "" ls "$store/work"

echo "a volume that keeps changing"
/usr/bin/python3 - "$pods/pod/log" "$WORK/stop" <<'END' &
import os, sys
log = os.open(sys.argv[1], os.O_WRONLY | os.O_CREAT)
while not os.path.exists(sys.argv[2]):
    os.write(log, b"line\n")
END
writer=$!
at_exit=("touch $WORK/stop" "${at_exit[@]}")
until_true 60 test -s "$pods/pod/log"
# The writer can be off the CPU for a whole attempt, which then rightly succeeds.
gives_up() { # PATTERN UNDO_COMMAND COMMAND...
  local reply
  if reply=$("${@:3}"); then
    $2 >/dev/null
    return 1
  fi
  grep -Eq -- "$1" <<<"$reply" || fail "${*:3}: $reply"
}
until_true 100 gives_up '^FailedPrecondition.*keeps changing.*consistency: perFile' "delete_snapshot busy" snapshot a busy
until_true 100 gives_up '^FailedPrecondition: tfs clone: /kubernetes/volumes/a.*cloneConsistency' "delete $(id_of busy)" clone a busy 8 "$main"
expect "" ls "$store/work"
expect "csi-one" bash -c "ls -A '$store/volumes/a/.snapshots' | cut -d. -f1"
succeeds snapshot a busy '"consistency": "perFile"'
succeeds clone a busy 8 "$main"', "cloneConsistency": "perFile"'
touch "$WORK/stop"
wait $writer
for copy in "$(tree_of busy)" "$(data_of busy)"; do expect line sort -u "$copy/log"; done

echo "lists"
succeeds create x 8 '"fileSystem": "other"'
file_system=other succeeds snapshot x another
expect "busy full one another" listed
expect "busy one" listed "\"sourceVolumeId\": \"$(id_of a)\""
expect one listed "\"snapshotId\": \"$(snapshot_id one)\""
expect "" listed "\"snapshotId\": \"$(snapshot_id one)\", \"sourceVolumeId\": \"$(id_of d)\""
expect "busy full $(snapshot_id full)" listed '"maxEntries": 2'
token=$(snapshot_id full) expect "one another" listed '"maxEntries": 2'
refused '^Aborted' call Controller.ListSnapshots '"startingToken": "2"'

echo "snapshots outlive their volume, and clones their source"
for pod in pod restored; do succeeds unpublish $pod; done
for name in a b busy d f; do succeeds delete "$(id_of $name)"; done
expect "" ls "$store/trash"
expect_soon 0 used_kib -p "$project"
expect "$first" snapshot a one
succeeds create a 8 "$main" # The name is free again.
succeeds snapshot a again
succeeds delete "$(id_of a)"
expect "again busy full one another" listed
succeeds restore one late 8 "$main"
for name in again busy one one; do succeeds delete_snapshot $name; done
succeeds restore one late 8 "$main"
for name in c e late; do equals "$(data_of $name)" "$WORK/original"; done

echo "a snapshot whose files an administrator has deleted is not reported"
"$tfs" snapshot delete "$store"/retired/d.* "$(ls "$store"/retired/d.*/.snapshots)"
expect another listed
refused '^NotFound.*files of snapshot full are gone' restore full bad 8 "$main"
succeeds delete_snapshot full

echo "a store in a project of its own"
file_system=other succeeds delete_snapshot another
file_system=other succeeds delete "$(file_system=other id_of x)"
"$tfs" project -srp 7 "$mnt/other"
succeeds create y 8 '"fileSystem": "other"'
echo text >"$mnt/other/volumes/y/data/file"
file_system=other
succeeds snapshot y inner
succeeds delete "$(id_of y)"
succeeds restore inner z 8 '"fileSystem": "other"'
expect text cat "$mnt/other/volumes/z/data/file"
succeeds delete "$(id_of z)"
succeeds delete_snapshot inner
file_system=
for name in c e late; do succeeds delete "$(id_of $name)"; done
store_is_empty
until_true 60 no_objects
