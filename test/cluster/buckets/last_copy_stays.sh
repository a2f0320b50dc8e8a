# Checkpoints are saved again in each usual way on two MDTs, while the bucket erases old versions. No data that was made
# here is lost, no foreign version is overwritten, and only a changed byte makes a file dirty.
# Full only: it needs many requests to the S3 server
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/buckets/buckets.sh
. "$ROOT/test/lib/buckets/buckets.sh"
in_own_network "$0"
start_bucket_server versioned
up_options=(--mdts 2)
start_cluster 3
data=$mnt/data
write() { cat >"$data/$1" && sync "$data/$1" "$(dirname "$data/$1")"; }
export_file() { "$tfs" bucket export -q "$data/$1"; }
save() { write "$1" && export_file "$1"; }
release() { "$tfs" hsm_release "$data/$1"; }
refresh() { "$tfs" bucket refresh "$data"; }
has_state() { grep -qw "$1" <("$tfs" hsm_state "$data/$2"); }

head -c 300000 /dev/urandom >large
for name in imported gone newer; do put_object $name large; done
bucket_settings='export = true'
start_agent
"$tfs" mkdir -i 0 "$data"
"$tfs" bucket link "$data" corpus

echo "-- directories on two MDTs are swapped, and the first checkpoint is released"
"$tfs" mkdir -i 0 "$data/last"
"$tfs" mkdir -i 1 "$data/next"
save last/model <<<first
release last/model
old=$(object_version last/model)
write next/model <<<second
mv "$data/last" "$data/previous"
mv "$data/next" "$data/last"
s3_fault deny kind=get
fails_with "only copy" export_file last
s3_clear
expect first get_object last/model
s3_fault hold kind=put
export_file last &
expect_soon 1 s3_count held
fails_with "last copy" release previous/model
s3_clear
wait $!
expect second get_object last/model
delete_object last/model "$old"
expect first cat "$data/previous/model"
export_file previous
release previous/model

echo "-- a rename over it from another MDT, and a rollback"
release last/model
"$tfs" snapshot create "$data/last" good
old=$(object_version last/model)
write temporary <<<bad
mv "$data/temporary" "$data/last/model"
export_file last
expect bad get_object last/model
delete_object last/model "$old"
"$tfs" snapshot restore "$data/last" good
refresh
export_file last
expect second get_object last/model

echo "-- a foreign version stays, even with the metadata of an export"
id=$(head_object last/model | sed -n 's/^X-Amz-Meta-Trainfs-Export-Id: //Ip')
s3_request PUT last/model "" "x-amz-meta-trainfs-export-id:${id:?}" <<<theirs
fails_with conflict export_file last
rm "$data/last/model"
fails_with conflict save last/model <<<mine..
expect theirs get_object last/model
put_object newer <(echo newer)
fails_with conflict export_file newer
delete_object gone
fails_with "was deleted" export_file gone

echo "-- a refresh fetches released data whose version is no longer current"
declare -A versions
for name in deleted overwritten moved again; do
  save $name <<<$name
  release $name
done
rm "$data/deleted" # The refresh brings it back.
mkdir "$data/train"
put_object train/shard <(echo shard)
refresh
"$tfs" snapshot create "$data/train" loaded
"$tfs" bucket load "$data/train/.snapshots/loaded"
release train/.snapshots/loaded/shard
for name in deleted overwritten moved again train/shard; do versions[$name]=$(object_version $name); done
mv "$data/moved" "$mnt/moved"
inode=$(stat -c %i "$data/again")
for name in deleted moved; do delete_object $name; done
for name in overwritten again train/shard; do put_object $name <(echo again); done
refresh
for name in "${!versions[@]}"; do delete_object "$name" "${versions[$name]}"; done
has_state released again
expect "$inode" stat -c %i "$data/again"
for name in deleted overwritten ../moved again train/.snapshots/loaded/shard; do expect "${name##*/}" cat "$data/$name"; done
export_file deleted
expect deleted get_object deleted
put_object deleted <(echo deleted)
save deleted <<<"over a copy of the same bytes"

echo "-- a file that another program has uploaded is adopted, and outlives the object"
for name in by_export by_refresh; do
  write $name <large
  put_object $name large
done
s3_reset
export_file by_export
expect 0 s3_count put
refresh
for name in by_export by_refresh; do
  release $name
  delete_object $name
done
refresh
for name in by_export by_refresh; do cmp large "$data/$name"; done
expect again cat "$data/again"

echo "-- only a changed byte makes a file dirty"
use() { # NAME STATEMENT: runs it on the open and mapped file, and resets the times
  python3 -c '
import mmap, os, sys
fd = os.open(sys.argv[1], os.O_RDWR)
before, pages = os.fstat(fd), mmap.mmap(fd, 0)
exec(sys.argv[2])
pages.close()
os.utime(fd, ns=(before.st_atime_ns, before.st_mtime_ns))' "$data/$1" "$2"
}
save made <large
"$tfs" setstripe -E 64K -L mdt -E -1 "$data/small"
save small <<<small
fallocate --length 4096 "$data/made"
until_true 30 release made
for name in imported made small; do
  use $name 'pages[-1], os.ftruncate(fd, before.st_size), os.posix_fallocate(fd, 0, before.st_size)'
  until_true 30 release $name
  for change in 'pages[-1] ^= 1' 'os.pwrite(fd, b"xyz", len(pages) - 3)' 'os.ftruncate(fd, 1); os.ftruncate(fd, len(pages))'; do
    use $name "$change"
    fails_with "changes that are not in the bucket" release $name
    until_true 30 export_file $name
    get_object $name | cmp - "$data/$name"
  done
done
