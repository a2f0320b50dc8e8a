# Commands that only look at released files download nothing. Those that need the data say so first.
# Full only: it runs many commands.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
start_bucket_server
mount_options='cache_dir={home}.cache,cache_size=16M'
start_cluster 1
data=$mnt/data
mkdir -p source/{samples,rows}
for i in $(seq 100); do echo "sample $i" >"source/samples/$i.txt"; done
for i in 1 2 3; do echo "{\"row\": $i}" >"source/rows/$i.jsonl"; done
head -c 3M /dev/urandom >source/large
put_tree "" source
start_agent
"$tfs" bucket link -q "$data" corpus
echo here >"$data/local"

expect 104 released_files "$data"
expect "$data/local" "$tfs" find "$data" -type f ! -L released
expect "" "$tfs" find "$data" -type f -lost
says 0 "lmm_pattern: *released" getstripe "$data/large"
expect True fields 0.released getstripe "$data/large"
"$tfs" getstripe --yaml "$data/large" >template.yaml
"$tfs" setstripe --yaml template.yaml "$mnt/from-yaml"
"$tfs" setstripe --copy "$data/large" "$mnt/from-copy"
expect "" "$tfs" find "$mnt/from-yaml" "$mnt/from-copy" -L released
says 0 "released: only in a bucket" locate "$data/large"
says 61 "released files are on no node: 100" locate --score "$data/samples"
expect 3072 cut -f1 <("$tfs" du "$data/large")
says 0 "104 released and not moved" migrate "$data"
says 61 "it is released" migrate -c 2 "$data/large"
says 61 "it is released" mirror split -d "$data/large"
expect "1 104 0" fields "files_verified files_released failures" mirror verify "$data"
"$tfs" mirror resync "$data"
says 0 "0 B of 3.0 MiB cached" cache status --files "$data/large"
"$tfs" cache drop -q "$data"
says 0 "0 problems" fsck "$mnt"
expect "" bucket_findings
expect 0 s3_count get

# Files that are not released cost no request for their layouts.
mkdir "$mnt/plain"
cp source/samples/* "$mnt/plain/"
minicluster remount "$mnt"
"$tfs" pack "$mnt/plain" "$WORK/packed-plain"
"$tfs" warmup "$mnt/plain"
for i in $(seq 30); do "$tfs" clone "$mnt/plain/$i.txt" "$mnt/clone-$i"; done
layouts=$(counter "$mnt" mds.getxattr)
[ "$layouts" -lt 20 ] || fail "$layouts requests for extended attributes"

# One thread packs one shard, so only requests ahead of its reads can fill the agent.
s3_fault hold kind=get
"$tfs" pack -j 1 "$data/samples" "$mnt/packed" >pack.out 2>&1 &
pack=$!
is_busy() { [ "$(s3_count in_flight)" -ge 64 ]; }
until_true 60 is_busy
grep -q "of 100 released files will be downloaded" pack.out || fail "pack: $(<pack.out)"
s3_clear
wait $pack || fail "pack: $(<pack.out)"
"$tfs" bucket release -q "$data/samples"
says 0 "100 released files will be downloaded" pack --verify "$data/samples" "$mnt/packed"

says 0 "33 B of 3 released files will be downloaded" index "$data/rows"
"$tfs" bucket release -q "$data/rows"
s3_reset
says 0 "3 unchanged" index "$data/rows"
expect 0 s3_count get

says 0 "released files are downloaded first" warmup "$data/large"
says 0 "3.0 MiB of 3.0 MiB cached" cache status --files "$data/large"
"$tfs" hsm_release "$data/large"
says 0 "reading it downloads it" data_version "$data/large"
cmp source/large "$data/large"

stop_agent
# A new leader gives the agents some seconds to return. Until then, these commands would wait for one.
until_true 60 has_finding degraded:bucket_no_agent
says 6 "no agent has the bucket" pack --jsonl rows "$data/rows" "$mnt/rows"
says 6 "no agent has the bucket" warmup "$data/rows"
says 6 "no agent has the bucket" hsm_restore "$data/rows/1.jsonl"
says 1 "no agent has it" doctor --duration 2 "$mnt"
