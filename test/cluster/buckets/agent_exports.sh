# An export overwrites only a version that trainfs knows, and only with versioning. It survives lost replies and a killed
# agent, and leaves no parts behind. Released files keep reading their own version.
# Full only: it needs many requests to the S3 server
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
start_bucket_server
up_options=(--mdts 2)
start_cluster 2
data=$mnt/data
write() { cat >"$data/$1" && sync "$data/$1" "$data"; }
export_file() { "$tfs" bucket export "$data/$1"; }
is_clean() { ! grep dirty <("$tfs" hsm_state "$data/$1"); }
no_uploads() { ! grep '<UploadId>' <(s3_request GET "" uploads); }

for name in old{0..7}; do put_object "$name" <(echo "$name"); done
start_agent
"$tfs" mkdir -c 2 "$data"
"$tfs" bucket link "$data" corpus
expect 8 grep -c . <(ls "$data")

echo "-- refusals"
write new <<<one
fails_with "set export = true" export_file new
stop_agent
bucket_settings='export = true'
start_agent
s3_fault ignore-conditions
fails_with "ignores conditional writes" export_file new
s3_clear
fails_with 404 get_object new
write $'\xe9' <<<latin
fails_with "valid UTF-8" export_file $'\xe9'
rm "$data/"$'\xe9'

echo "-- without versioning"
export_file new
write new <<<two
fails_with "no versioning" export_file new
expect one get_object new
write theirs <<<ours
put_object theirs <(echo theirs)
fails_with conflict export_file theirs
write raced <<<ours
s3_fault hold kind=put
export_file raced 2>raced.log &
exporter=$!
expect_soon 1 s3_count held
put_object raced <(echo theirs)
s3_clear
! wait $exporter || fail "the export has overwritten a new object"
grep -q conflict raced.log || fail "$(cat raced.log)"
expect theirs get_object raced
expect theirs get_object theirs

echo "-- a lost reply, and an agent that dies before the commit"
write lost <<<lost
s3_fault lose-reply kind=put times=1
export_file lost
is_clean lost
write killed <<<killed
s3_fault hold-reply kind=put
export_file killed &
expect_soon 1 s3_count held
kill_agent
s3_clear
start_agent
wait $!
is_clean killed
expect 1 s3_count put killed

echo "-- parts"
head -c 33M /dev/urandom | tee large | write large
s3_fault deny kind=put key=large skip=1
fails_with "access is denied" export_file large
s3_clear
no_uploads
s3_fault hold kind=put key=large
export_file large 2>changed.log &
expect_soon 3 s3_count held
echo more | tee -a large >>"$data/large"
sync "$data/large"
s3_clear
! wait $! || fail "a file that changed was exported"
grep -q "changed during the export" changed.log || fail "$(cat changed.log)"
fails_with 404 get_object large
no_uploads
export_file large
get_object large | cmp - large

echo "-- with versioning"
put_object unseen large
set_versioning Enabled
first=$(get_object new)
export_file new
expect two get_object new
expect "$first" get_object new null
"$tfs" hsm_release "$data/new"
put_object new <(echo three)
expect two cat "$data/new"
put_object old0 <(echo overwritten)
expect old0 cat "$data/old0"
write new <<<four
fails_with conflict export_file new
expect three get_object new
mv "$data/new" "$data/renamed"
export_file renamed
expect four get_object renamed

delete_object old1
"$tfs" bucket refresh "$data"
cmp large "$data/unseen"
expect overwritten cat "$data/old0"
expect three cat "$data/new"
expect ours cat "$data/theirs"
[ ! -e "$data/old1" ] || fail "a delete marker has not removed its file"
[ ! -e "$data/.trainfs-probe" ] || fail "the agent has imported its marker"
s3_reset
"$tfs" bucket refresh "$data"
expect 0 s3_count head renamed
cmp large "$data/large"
expect 0 s3_count get
expect 0 s3_count delete

echo "-- a refresh leaves the last copy of a result"
delete_object renamed
"$tfs" bucket refresh "$data" 2>conflicts
grep -q "renamed.*may be the last copy" conflicts || fail "no conflict: $(cat conflicts)"
expect four cat "$data/renamed"
fails_with "no longer the current version" "$tfs" hsm_release "$data/renamed"
for name in renamed lost; do put_object $name <(echo foreign); done # The first may have its name on another MDT.
"$tfs" bucket refresh "$data" 2>conflicts
expect 2 grep -c "exported object was overwritten" conflicts
expect lost cat "$data/lost"
fails_with "no longer the current version" "$tfs" hsm_release "$data/renamed"
expect four cat "$data/renamed"

echo "-- nor does a release drop that of a snapshot"
"$tfs" hsm_release "$data/old0"
"$tfs" snapshot create "$data" kept
"$tfs" bucket load "$data/.snapshots/kept/old0"
put_object old0 <(echo newer)
fails_with "no longer the current version" "$tfs" hsm_release "$data/.snapshots/kept/old0"
