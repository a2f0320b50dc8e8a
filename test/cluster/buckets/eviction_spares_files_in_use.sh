# A read that cannot fit releases nothing. One that can spares the files that are open or read from a cache, and those of
# other pools. A file that cannot be released is not checked in each round.
# Full only: it waits for the OSTs' reports of their space, and for files to become cold.
# Sanitized: it has the scans of the MDS, and a mount that moves its log to syslog while its threads run.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
cluster_without copies manager # The sizes below are for one copy that stays on its OST.
start_bucket_server
keep_in_memory "$cluster"
for ost in "$cluster"/ost{0,1}; do
  mkdir "$ost"
  mount -t tmpfs -o size=128m trainfs-small "$ost" || skip "no tmpfs can be mounted"
  after_stop+=("umount -l $ost")
done
start_cluster 2
mkdir "$WORK/other"
"$build/src/fuse_client/trainfs-client" -o "key=$(make_key reader --read-only)" "$(cluster_source)" "$WORK/other"
at_exit+=("umount -ql $WORK/other")
data=$mnt/data
"$tfs" set_param bucket-prefetch=off heat-hour-ms=36000 "$mnt" # Clients report their reads within 0.1 s.
for ost in 0 1; do
  "$tfs" pool new pool$ost "$mnt"
  "$tfs" pool add pool$ost OST000$ost "$mnt"
done
mkdir "$data"
"$tfs" setstripe -p pool0 -c 1 "$data"
for name in elsewhere gone open cached shared/file; do put_object $name <(head -c 4M /dev/urandom); done
fill_bucket cold/ 12 $((4 << 20))
fill_bucket next/ 2 $((16 << 20))
put_object large <(head -c 100M /dev/zero)
agent_settings=$'high-watermark = 95\nlow-watermark = 94'
start_agent
"$tfs" bucket link -q "$data" corpus

cat "$data"/{elsewhere,gone,open,cached,shared/file} >/dev/null
"$tfs" snapshot create "$data/shared" first # It cannot be released without versioning, and keeps the objects.
"$tfs" migrate -p pool1 "$data/elsewhere"
delete_object gone
cat "$WORK"/other/data/{open,cached} >/dev/null
exec {handle}<"$WORK/other/data/open"
sleep 2 # The times of use are in seconds.
"$tfs" bucket load -q "$data/cold"
head -c 36M /dev/urandom >"$data/own"
sync "$data/own"
sleep 2
cat "$WORK/other/data/cached" >/dev/null

echo "-- a read that cannot fit"
! cat "$data/large" >/dev/null || fail "the large file fits"
expect 3 released_files "$data"

echo "-- reads that can"
s3_reset
started=$SECONDS
for file in "$data"/next/d000/*; do "$tfs" bucket load -q --force "$file"; done
(($(released_files "$data/cold") > 0)) || fail "no file had to be released"
for name in elsewhere gone open cached shared/file; do expect 0 released_files "$data/$name"; done
checks=$(($(s3_count head gone) + $(s3_count get gone)))
((checks == 1 || SECONDS - started >= 60)) || fail "the deleted object was checked $checks times"
exec {handle}<&-
