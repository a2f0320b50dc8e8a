# An agent with another url or endpoint than the link's changes nothing, unless the same objects are there.
# Full only: it starts agents several times.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
start_bucket_server versioned
start_cluster 1
data=$mnt/data
bucket_settings="export = true"
bucket_url=s3://bucket/main
problems() { "$tfs" bucket status "$data" | count_lines '^  agent .* was linked as'; }
for prefix in main copy; do fill_bucket $prefix/ 8 0; done
for prefix in main copy; do put_object $prefix/a <(echo first); done
fill_bucket other/ 8 1
start_agent
"$tfs" bucket link "$data" corpus
expect "$s3_proxy" fields buckets.0.link.endpoint bucket status "$data"

echo "-- a second agent with a wrong url leaves the work to the first"
bucket_url=s3://bucket/other start_agent 1
expect_soon 1 problems
for round in 1 2 3 4; do
  echo $round >"$data/new$round"
  "$tfs" bucket export "$data/new$round"
  "$tfs" bucket release "$data/new$round"
  expect $round cat "$data/new$round"
  expect "0 0" fields "replaced removed" bucket refresh "$data"
done

echo "-- alone, it refuses"
stop_agent
echo late >"$data/late"
says 22 "but its url is now s3://bucket/other/" bucket export "$data/late"
says 22 "but its url is now" bucket release "$data/new1"
says 22 "but its url is now" bucket refresh --force "$data"
says 22 "lacks 13 of the 13 keys.*--force" bucket link "$data" corpus
expect 8 count_lines . <(list_objects other/)
stop_agent 1

echo "-- another endpoint works only if it has the same versions"
s3_fault deny kind=head
s3_proxy=http://localhost:8334 start_agent
says 22 "but its endpoint is now http://localhost:8334, which lacks" bucket refresh "$data"
says 22 "but its endpoint is now" bucket export "$data/late"
stop_agent
s3_clear
s3_proxy=http://localhost:8334 start_agent
expect "0 0" fields "replaced removed" bucket refresh "$data"
"$tfs" bucket export "$data/late"
"$tfs" bucket release "$data/late"
expect_soon 0 problems
stop_agent

echo "-- a move needs a complete copy, and keeps the files"
inode=$(stat -c %i "$data/a")
bucket_url=s3://bucket/copy s3_proxy=http://localhost:8334 start_agent
says 22 "lacks 5 of the 14 keys" bucket link "$data" corpus
for name in new{1..4}; do put_object "copy/$name" "$data/$name"; done
says 22 "lacks the version of 'late' that the released file" bucket link "$data" corpus
put_object copy/late <(echo late)
expect "0 0 0" fields "replaced removed conflicts" bucket link "$data" corpus
expect http://localhost:8334 fields buckets.0.link.endpoint bucket status "$data"
expect "$inode" stat -c %i "$data/a"
expect first cat "$data/a"
expect late cat "$data/late"
stop_agent

echo "-- other objects need --force, and results still stay"
bucket_url=s3://bucket/other start_agent
expect "8 1 5" fields "replaced removed conflicts" bucket link --force "$data" corpus
expect late cat "$data/late"
