# A migration is refused before it starts below feature level 5, and if it cannot fit. A tree may need more space than is
# free if each file returns its old space.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without keys copies # It starts below the feature level of keys, and fills one of two OSTs.
# shellcheck source=test/lib/harness/migration.sh
. "$ROOT/test/lib/harness/migration.sh"
mkdir -p "$cluster/ost1"
mount -t tmpfs -o size=128m trainfs-small "$cluster/ost1" || skip "no tmpfs can be mounted"
after_stop+=("umount -l $cluster/ost1")
up_options=(--feature-level 4)
start_cluster 2
append() { dd if=/dev/zero bs=1M count="$1" status=none >>"$2"; } # MIB FILE
mkdir "$mnt/tree"
"$tfs" setstripe --copies 1 -o 0 "$mnt/tree"
for number in 1 2 3 4 5 6 7 8; do append 20 "$mnt/tree/$number"; done

echo "-- below level 5"
refused 95 "tfs upgrade" "$tfs" migrate -c 2 "$mnt/tree"
refused 95 "tfs upgrade" "$tfs" mirror extend "$mnt/tree/1"
until_true 60 "$tfs" upgrade "$mnt"

echo "-- each file fits, but the tree does not"
"$tfs" pool new small "$mnt"
"$tfs" pool add small OST0001 "$mnt"
refused 28 "in pool small: 160.0 MiB needed, .* MiB missing; nothing was moved" "$tfs" migrate -p small "$mnt/tree"
refused 28 "missing" "$tfs" migrate --dry-run -o 1 "$mnt/tree"
expect "" find "$cluster/ost1/objects" -type f

# The rest waits for space to return.
[ "$TRAINFS_FORM" = full ] || exit 0

echo "-- files that replace themselves need space only for one of them"
expect "4 0 0" summary -p small "$mnt"/tree/[1-4]
expect "2 0 0" summary "$mnt"/tree/[3-4]
cmp -n 20M /dev/zero "$mnt/tree/4"

echo "-- a layout that a full OST has split"
"$tfs" setstripe -c 1 -S 1G -p small --copies 1 "$mnt/split"
append 1 "$mnt/split"
"$tfs" pool add small OST0000 "$mnt"
append 64 "$mnt/split"
expect 2 "$tfs" getstripe --component-count "$mnt/split"
expect "$mnt/split" "$tfs" find "$mnt" -type f -ost 1 -name split
"$tfs" setstripe --copy "$mnt/split" "$mnt/copy"
expect 2 grep -c . <(layout_of "$mnt/copy") # the generation and one component
expect "0 1 0" summary -c 1 "$mnt/split"
expect "1 0 0" summary -o 0 "$mnt/split"
expect 2 grep -c . <(layout_of "$mnt/split")
cmp -n 65M /dev/zero "$mnt/split"
fsck_is_clean
