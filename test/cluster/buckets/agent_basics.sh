# A linked directory shows a bucket, reads download each file once, and release, refresh and export work.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
short_form_without all # The S3 server takes the time that the short form has.
start_bucket_server
start_cluster 2
data=$mnt/data

mkdir -p tree/a/b
head -c 17M /dev/urandom >tree/a/large
echo small >tree/a/b/small
echo odd >'tree/odd +%41&<é>'
echo gone >tree/gone
: >tree/empty
put_tree some/prefix/ tree
put_object some/prefix/folder/ /dev/null
put_object some/prefix-not/file tree/gone
mkdir tree/folder
bucket_url=s3://bucket/some/prefix bucket_settings='export = true'
start_agent

install -d -o 1234 -g 4321 -m 750 "$data"
"$tfs" bucket link "$data" corpus
expect 0 s3_count get
expect $'1234 4321 750\n1234 4321 640' stat -c '%u %g %a' "$data/a/b" "$data/a/b/small"

s3_reset
diff -r tree "$data"
expect 3 s3_count get some/prefix/a/large
expect 6 s3_count get
expect 1 s3_count head some/prefix/a/large # for its checksum
expect 7 s3_count all
diff -r tree "$data"
expect 7 s3_count all
expect_soon $(((17 << 20) + 15)) agent_metric trainfs_bucket_agent_downloaded_bytes_total

"$tfs" hsm_release "$data/a/b/small"
grep -q released <("$tfs" hsm_state "$data/a/b/small") || fail "it is not released"
expect small cat "$data/a/b/small"
expect 2 s3_count get some/prefix/a/b/small

echo changed >tree/a/b/small
echo new >tree/new
rm tree/gone
put_object some/prefix/a/b/small tree/a/b/small
put_object some/prefix/new tree/new
delete_object some/prefix/gone
echo result | tee tree/result >"$data/result"
"$tfs" bucket refresh "$data"
diff -r tree "$data"

sync "$data/result"
"$tfs" bucket export "$data"
expect result get_object some/prefix/result
s3_reset
"$tfs" bucket export "$data"
expect 6 s3_count head # Each object is still there.
expect 6 s3_count all
! agent_metric trainfs_bucket_agent_absent || fail "a metric that does not exist has a value"
stop_agent
! agent_metric trainfs_bucket_agent_downloaded_bytes_total || fail "an agent that is down has metrics"
! logged '\(warning\|error\)' "$cluster/log/agent0.log" || fail "the agent has logged a problem"
