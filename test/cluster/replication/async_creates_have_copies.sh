# Files that a client creates asynchronously get three copies in three racks, and their unlinks remove all copies.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without all # The deployed shape would slow the short form down.
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
mount_options=async_dirops,writeback
start_racks 3 "$mnt" "$WORK/other"

# On a file system that has never had a file, the creates in the first directory can all be synchronous.
echo data >"$mnt/first"
rm "$mnt/first"
until_true 60 no_objects

mkdir "$mnt/files"
for number in $(seq 200); do echo "$number" >"$mnt/files/$number"; done
sync "$mnt/files"
synchronous=$(counter "$mnt" mds.create)
[ "$synchronous" -lt 200 ] || fail "no create was asynchronous"
expect "$(seq 200)" sort -n "$WORK/other/files"/*
for number in 50 100 200; do expect 3 racks_of "$mnt/files/$number"; done

object_count() { find "$cluster"/ost*/objects -type f | wc -l; }
expect 600 object_count
rm "$mnt/files"/*
expect "" ls "$WORK/other/files"
until_true 60 no_objects
"$tfs" fsck "$mnt"
