# The import of 100,000 objects takes about 100 listings. Neither it, nor ls -lR, nor a backup downloads anything.
# Full only: storing the objects takes minutes.
# Time limit: 2400 s
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
# shellcheck source=test/lib/backup/backups.sh
. "$ROOT/test/lib/backup/backups.sh"
cluster_without mds-replicas # They would triple the time of the backup's clones.
objects=${TRAINFS_TEST_OBJECTS:-100000} # a multiple of 1,000
start_bucket_server
start_cluster 1
data=$mnt/data
fill_bucket "" "$objects" 100
start_agent

echo "-- link, after $SECONDS s"
s3_reset
expect "$objects $objects" fields "objects created" bucket link "$data" corpus
listings=$(s3_count list) requests=$(s3_count all)
((listings >= objects / 1000 && requests <= objects / 1000 + 10)) || fail "the import took $requests requests, of which $listings were listings"
expect 0 s3_count get

echo "-- ls -lR, after $SECONDS s"
s3_reset
ls -lR "$data" >listing
expect "$objects" grep -c '^-.* 100 .* f[0-9]*$' listing
expect 0 s3_count all

echo "-- backup, after $SECONDS s"
fast_repository nas
printf 'source = "%s"\n[destination.nas]\npath = "%s"\n' "$data" "$WORK/nas" >"$policy"
backup run --class normal
expect 0 s3_count all
expect "$objects" fields buckets.0.totals.released_files bucket status --scan "$mnt"

echo "-- restore of one folder, after $SECONDS s"
backup restore --class normal --to "$mnt/restored" d000
expect 1000 released_files "$mnt/restored"
expect 0 s3_count get
expect d000/f000999 head -n 1 "$mnt/restored/d000/f000999"
expect 1 s3_count get
