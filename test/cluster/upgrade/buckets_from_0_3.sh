# Release 0.3.0 links a bucket. Its agent and its client keep working with new servers, and lose no exported file there.
# Full only: it builds and runs that release
# Release: bcb6e09
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
need_release bcb6e09
cluster_without mds-replicas copies manager # Other scripts upgrade those.
start_bucket_server versioned
old start_cluster 1
minicluster mount "$WORK/new"
data=$mnt/data operator=$old_build/tools/tfs/tfs bucket_settings='export = true'
head -c 20M /dev/urandom >large
put_object large large
fill_bucket samples/ 8 100
old start_agent
until_true 60 "$operator" bucket link "$data" corpus
save() { echo "$2" >"$data/$1" && sync "$data/$1" && until_true 60 "$operator" bucket export -q "$data/$1"; }

all_works() { # STAGE
  local top
  echo "-- $1"
  put_object label <(echo "$1")
  "$operator" bucket refresh "$data"
  save model "$1"
  expect "$1" get_object model
  for top in "$data" "$WORK/new/data"; do
    "$operator" bucket release -q "$data/large" "$data/label"
    cmp large "$top/large"
    expect "$1" cat "$top/label"
  done
}

all_works "old servers, old agent"
save released result
"$operator" bucket release -q "$data/released"
roll new mds0 ost0
all_works "new servers, old agent"
save deleted result
delete_object deleted
"$operator" bucket refresh "$data"
expect result cat "$data/deleted"

stop_agent
start_agent
all_works "new servers, new agent"
minicluster remount "$mnt"
until_true 60 "$tfs" upgrade "$mnt"
until_true 60 levels_are "$newest"
operator=$tfs # The servers now refuse the old one.
all_works "the newest level"
version=$(object_version released)
delete_object released
"$tfs" bucket refresh "$data"
delete_object released "$version"
expect result cat "$data/released"
