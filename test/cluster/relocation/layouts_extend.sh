# Files that outgrow their OST go on elsewhere, with unaligned writes, with two writers, and after a preallocation.
# ENOSPC comes only when the whole file system is nearly full.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without copies # It fills small OSTs one by one.
short_form_without all # The deployed shape would slow the short form down.
# shellcheck source=test/lib/harness/migration.sh
. "$ROOT/test/lib/harness/migration.sh"
for index in 0 1 2 3; do
  mkdir -p "$cluster/ost$index"
  mount -t tmpfs -o size=64m small "$cluster/ost$index" || skip "tmpfs cannot be mounted here"
  after_stop+=("umount $cluster/ost$index")
done
other=$WORK/other
mount_options=nolocal_reads # their descriptors keep the space of removed objects for 10 s
start_cluster 4 "$mnt" "$other"
head -c 80M /dev/urandom >model

has_room() { [ "$(df -BM --output=avail "$mnt" | tr -dc 0-9)" -gt 180 ]; }
check_and_remove() {
  cmp model "$other/file"
  [ "$(osts_of "$mnt/file" | wc -l)" -ge 2 ] || fail "the file is on one OST"
  rm "$mnt/file"
  until_true 60 no_objects
  until_true 60 has_room
}

echo "-- unaligned writes, and a move that joins the components again"
dd if=model of="$mnt/file" bs=100001 conv=fsync status=none
fsck_is_clean
"$tfs" getstripe "$mnt/file" >/dev/null
cmp model "$other/file"
truncate -s 70M "$other/file"
"$tfs" migrate -q -c 2 "$mnt/file"
expect 1 grep -c start= <(layout_of "$mnt/file")
dd if=model of="$mnt/file" bs=1M skip=70 seek=70 conv=notrunc status=none
check_and_remove

echo "-- a move whose new OST fills up starts again elsewhere"
head -c 40M model >small
dd if=small of="$mnt/file" bs=1M conv=fsync status=none
source_ost=$(osts_of "$mnt/file")
find_target() {
  for target in 0 1 2 3; do
    [ $target = "$source_ost" ] || [ -z "$(find "$cluster/ost$target/objects" -type f)" ] || return 0
  done
  return 1
}
"$tfs" migrate -q -W 8 "$mnt/file" &
mover=$!
until_true 60 find_target
dd if=/dev/zero of="$cluster/ost$target/filler" bs=1M status=none 2>/dev/null && fail "the OST did not fill"
wait $mover
cmp small "$other/file"
rm "$mnt/file" "$cluster/ost$target/filler"
until_true 60 no_objects
until_true 60 has_room

echo "-- two mounts fill a preallocated file"
truncate -s 80M "$mnt/file"
python3 - "$mnt/file" "$other/file" <<'PYTHON'
import os, pathlib, sys
data, size = pathlib.Path("model").read_bytes(), 300_000
files = [os.open(path, os.O_WRONLY) for path in sys.argv[1:]]
for turn, offset in enumerate(range(0, len(data), size)):
    piece = data[offset : offset + size]
    assert os.pwrite(files[turn % 2], piece, offset) == len(piece)
PYTHON
check_and_remove

echo "-- a full file system"
dd if=/dev/zero of="$mnt/file" bs=1M status=none 2>error && fail "the file system did not fill"
grep -q "No space left" error
size=$(($(stat -c %s "$mnt/file") >> 20))
[ "$size" -ge 172 ] || fail "ENOSPC after $size MiB of 192"
cmp -n $((size << 20)) /dev/zero "$other/file"
