# Full backups, deltas, proofs and restores of released files download nothing. A restore that cannot create them says so.
# Full only: it runs restic many times.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
# shellcheck source=test/lib/backup/backups.sh
. "$ROOT/test/lib/backup/backups.sh"
in_own_network "$0"
# shellcheck source=test/lib/buckets/commands.sh
. "$ROOT/test/lib/buckets/commands.sh"
# shellcheck source=test/lib/buckets/released_trees.sh
. "$ROOT/test/lib/buckets/released_trees.sh"
cluster_without all # It has two MDTs, and restic needs the CPU.
start_bucket_server
up_options=(--mdts 2)
start_cluster 2
echo secret >password
fast_repository nas secret
write_policy_with_password
sed -i "1c source = \"$mnt/site\"\ndeltas = true" "$policy"
data=$mnt/site/data
quiet_fields() { fields "$@" 2>/dev/null; }
run() { says 0 "$1" backup -p "$policy" run --class normal; }
manifest_version() { restic -r nas -p password dump --no-lock "$(backup_fields id list 2>/dev/null | tail -n 1)" manifest | head -z -n 1 | tr -d '\0'; }

mkdir source
for name in a b c d loaded changed gone; do head -c 70000 /dev/urandom >source/$name; done
touch source/empty
for name in source/*; do put_object "${name#*/}" "$name"; done
fill_bucket many/ 12 10
set_versioning Enabled
put_object versioned source/a
start_agent
mkdir "$mnt/site"
echo plain >"$mnt/site/plain"
run "files"
expect "trainfs manifest 2" manifest_version
"$tfs" bucket link "$data" corpus
vary_released "$data"
"$tfs" mkdir -c 2 "$mnt/site/striped"
mv "$data"/many/d000/f00000? "$mnt/site/striped"
cmp source/loaded "$data/loaded"
s3_reset

echo "-- a delta with released files"
run "up to 21 released files, .* depend on the bucket corpus"
expect "trainfs manifest 3" manifest_version
run "20 released files have no version ID"
says 0 "normal at nas, backup .* 21 released files" backup -p "$policy" list
says 0 "20 released files have no version ID" backup -p "$policy" verify
expect "corpus 21 630120 20" quiet_fields "1.buckets.0.bucket 1.buckets.0.files 1.buckets.0.bytes 1.buckets.0.unversioned_files" backup -p "$policy" list
describe_released "$mnt/site" >first
"$tfs" hsm_release "$data/loaded"
expect "3 21" quiet_fields "0.files 0.buckets.0.files" backup -p "$policy" prove --class normal
says 0 "^21 released files, .* depend on the bucket corpus" backup -p "$policy" restore --class normal --to "$mnt/first"
released_equal "$mnt/first" first
expect "$(stat -c %y "$data/many/d000")" stat -c %y "$mnt/first/data/many/d000"
cmp source/loaded "$mnt/first/data/loaded"
expect 0 s3_count get
cmp source/a "$mnt/first/data/linked/a"
cmp source/b "$mnt/first/data/b"
expect 2 s3_count get

echo "-- files are written, released, renamed and removed between backups"
echo more | tee -a source/changed >>"$data/changed"
chmod 600 "$data/loaded"
mv "$data/c" "$data/renamed"
rm -r "$data/gone" "$data/many"
s3_reset
run "depend on the bucket"
describe_released "$mnt/site" >second
"$tfs" setquota -u 1234 -B 1K "$mnt"
backup restore --class normal --to "$mnt/second"
released_equal "$mnt/second" second
cmp source/changed "$mnt/second/data/changed"
says 0 "^1 released files" backup -p "$policy" restore --class normal --to "$mnt/part" data/a2
expect "$mnt/part/data/a2" find "$mnt/part" -type f
expect 0 s3_count get
cmp source/a "$mnt/part/data/a2"

echo "-- another kind of file system"
says 25 "cannot restore 18 released files, such as .*not on trainfs.*--partial" backup -p "$policy" restore --class normal --to local
expect "" ls -A local
says 117 "^missing: data/linked/a$" backup -p "$policy" restore --class normal --partial --to local
expect "local/data/changed local/data/empty local/plain" xargs < <(find local -type f | sort)
backup restore --class normal --to local2 plain

echo "-- after an unlink, the next backup has the data"
"$tfs" bucket unlink --load "$data"
s3_reset
expect "base []" quiet_fields "0.form 0.buckets" backup -p "$policy" run --class normal
expect "trainfs manifest 2" manifest_version
backup restore --class normal --to local3
cmp source/c local3/data/renamed
expect 0 s3_count get
