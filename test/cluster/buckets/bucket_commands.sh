# Each subcommand of tfs bucket, and the hsm_* commands, in the order in which a team uses them.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
short_form_without all # Most of its time is the start of the S3 server.
start_bucket_server versioned
start_cluster 1
data=$mnt/data
says 4 "expected a subcommand" bucket
says 4 "is not the name of a bucket" bucket link "$data" s3://bucket/
says 4 "exclude each other" bucket unlink --load --drop corpus
says 4 "not for load" bucket load --drop "$mnt"
says 25 "not on a mounted trainfs" bucket link "$WORK/elsewhere" corpus

put_object a <(echo first)
put_object sub/b <(echo second)
bucket_settings='export = true'
start_agent
says 0 "^$data shows s3://bucket/.*: 2 objects (13 B); 2 files created" bucket link "$data" corpus
expect "$data/a: (0x0000000d) released exists archived, archive_id:1" "$tfs" hsm_state "$data/a"
expect "corpus sub/b" fields "bucket key" hsm_state "$data/sub/b"
expect 2 released_files "$data"
expect "2 13" fields "buckets.0.totals.released_files buckets.0.totals.released_bytes" bucket status --scan "$mnt"
expect 0 s3_count get

expect "loaded 2 files (13 B)" "$tfs" bucket load "$data"
expect "loaded 0 files (0 B), nothing to do for 2" "$tfs" bucket load "$data"
expect "$data/a: (0x00000009) exists archived, archive_id:1" "$tfs" hsm_state "$data/a"
expect first cat "$data/a"
expect 2 s3_count get

echo more >>"$data/a"
echo third >"$data/new"
expect "$data/a: (0x0000000b) exists dirty archived, archive_id:1"$'\n'"$data/new: (0x00000000)" "$tfs" hsm_state "$data/a" "$data/new"
expect "$data/a" "$tfs" bucket status --dirty "$data"
says 1 "export it first" hsm_release "$data/a"
says 1 "not in a bucket" hsm_release "$data/new"
says 4 "not a regular file" hsm_release "$data"
expect "exported 2 files (17 B), nothing to do for 1" "$tfs" bucket export "$data"
expect third get_object new
expect "released 3 files (24 B)" "$tfs" bucket release "$data"

"$tfs" hsm_restore --filelist <(echo "$data/a")
expect_soon 2 released_files "$data"
put_object c <(echo fourth)
expect "4 1 0" fields "objects created conflicts" bucket refresh "$data"
says 16 "3 files (20 B).* --load" bucket unlink "$data"
says 0 "^unlinked corpus; loaded 3 files (20 B)$" bucket unlink --load "$data"
stop_agent
expect $'first\nmore\nsecond\nfourth\nthird' cat "$data"/{a,sub/b,c,new}
expect "$data/c: (0x00000000)" "$tfs" hsm_state "$data/c"
says 39 "is then a conflict" bucket link "$data" corpus
says 2 "is not linked, and no agent has it" bucket unlink corpsu "$mnt"
says 2 "is not linked, and no agent has it" bucket status --scan corpsu "$mnt"
