# Snapshots, clones, comparisons and restores of released files download nothing, at the MDS and entry by entry.
# Full only: most of its time is the start of the S3 server.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
# shellcheck source=test/lib/buckets/released_trees.sh
. "$ROOT/test/lib/buckets/released_trees.sh"
cluster_without all # It has two MDTs.
start_bucket_server
up_options=(--mdts 2)
start_cluster 2
mkdir source
for name in a b c d e f g; do head -c 70000 /dev/urandom >source/$name; done
for name in a b c d e f g; do put_object old/$name source/$name; done
set_versioning Enabled
for name in a b c d e f g; do put_object new/$name source/$name; done
start_agent
"$tfs" mkdir -i 0 "$mnt/data"
"$tfs" mkdir -i 1 "$mnt/far"
"$tfs" mkdir -c 2 "$mnt/striped"
"$tfs" bucket link "$mnt/data" corpus
flags() { fields "has_released_files has_unversioned_files" snapshot create "$@" 2>/dev/null; }

expect "False False" flags "$mnt/far" none
expect "True False" flags "$mnt/data/new" plain
expect "True True" flags "$mnt/data/old" plain
says 0 "depend on their bucket" snapshot create "$mnt/data" one
says 0 "no version ID" snapshot create "$mnt/data" two
says 0 "depend on their bucket" clone "$mnt/data/new" "$mnt/far/tree"
says 0 "no version ID" clone "$mnt/data/old/a" "$mnt/far/file"
expect 8 released_files "$mnt/far"
"$tfs" snapshot schedule "$mnt/far" --every 1d --keep 2
says 0 "no version ID" snapshot run "$mnt/far"
says 0 "unchanged" snapshot run "$mnt/far"

echo "-- entry by entry"
striped=$mnt/striped
mv "$mnt"/data/new/? "$striped"
vary_released "$striped"
describe_released "$striped" >before
expect "True False" flags "$striped" s
released_equal "$striped/.snapshots/s" before
expect "" "$tfs" snapshot diff "$striped" s
expect 0 s3_count get
cmp source/b "$striped/b"
expect "" "$tfs" snapshot diff "$striped" s
"$tfs" hsm_release "$striped/b"

# Other data with the same size and time, and another origin with them.
touch -r "$striped/e" stamp
cp source/f "$striped/e"
touch -r stamp "$striped/e"
touch -r "$striped/f" "$striped/g"
mv "$striped/g" "$striped/f"
expect $'M e\nM f\n- g' "$tfs" snapshot diff "$striped" s
expect "restored 3 entries" "$tfs" snapshot restore "$striped" s
released_equal "$striped" before
expect 1 s3_count get
for name in e f g; do cmp source/$name "$striped/$name"; done
cmp source/a "$mnt/far/file"
cmp source/c "$mnt/far/tree/c"
cmp source/d "$mnt/data/.snapshots/one/old/d"

echo "-- a restore in place says that it downloads"
echo other >"$mnt/data/old/b"
chattr +i "$mnt/data/old"
s3_reset
says 1 "needs a download" snapshot restore "$mnt/data/old" plain
chattr -i "$mnt/data/old"
cmp source/b "$mnt/data/old/b"
expect 1 s3_count get
