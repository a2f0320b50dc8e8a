# An object that is replaced between the range requests of a restore gives EIO, or with versioning the old bytes.
# Full only: the S3 server takes several seconds to start.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
start_bucket_server
start_cluster 3
data=$mnt/data
for name in old new; do head -c 20M /dev/urandom >$name; done
start_agent
"$tfs" bucket link "$data" corpus
has_downloaded() { (($(s3_count bytes) >= $1)); }

# read_during KEY COMMAND...: copies the file to `copy`. The command runs after the first of three ranges.
read_during() {
  s3_reset
  s3_fault hold kind=get "key=$1" skip=1
  cat "$data/$1" >copy 2>error &
  reader=$!
  expect_soon 2 s3_count held
  until_true 60 has_downloaded $((4 << 20))
  "${@:2}"
  s3_clear
}
read_fails() { # KEY
  ! wait $reader || fail "the read of $1 has succeeded"
  grep -q "Input/output error" error || fail "$(cat error)"
  cmp -n "$(stat -c %s copy)" old copy
  expect 1 released_files "$data/$1"
}
import() { put_object "$1" old && "$tfs" bucket refresh "$data"; }
replace_and_refresh() { put_object "$1" new && "$tfs" bucket refresh "$data"; }

echo "-- without versioning"
import replaced
read_during replaced put_object replaced new
read_fails replaced
import deleted
read_during deleted delete_object deleted
read_fails deleted
until_true 60 no_objects
"$tfs" bucket refresh "$data"
cmp new "$data/replaced"

echo "-- a server that ignores If-Match"
import ignored
put_object ignored new
s3_fault ignore-conditions kind=get
fails_with "Input/output error" cat "$data/ignored"
s3_clear

echo "-- with versioning"
set_versioning Enabled
import versioned
read_during versioned put_object versioned new
wait $reader
cmp old copy
expect 3 s3_count get
import marked
read_during marked delete_object marked
wait $reader
cmp old copy
expect 3 s3_count get

echo "-- a refresh replaces the file too"
import refreshed
read_during refreshed replace_and_refresh refreshed
wait $reader
cmp old copy
cmp new "$data/refreshed"
expect 6 s3_count get
"$tfs" fsck "$mnt"
