# A clone has all that its source has, without new objects. Every kind of change affects only the file that gets it, on
# every mount, and the objects go with their last holder.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas copies manager # More servers would slow the short form down.
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
other=$WORK/other
up_options=(--mdts 2)
start_cluster 2 "$mnt" "$other"
"$tfs" mkdir -i 0 "$mnt/first"
"$tfs" mkdir -i 1 "$mnt/second"
fill_varied "$mnt/first/tree"
"$tfs" mkdir -c 2 "$mnt/first/tree/striped"
for number in {1..8}; do echo "$number" >"$mnt/first/tree/striped/$number"; done
describe "$mnt/first/tree" >tree
objects=$(find "$cluster"/ost*/objects -type f | sort)
"$tfs" clone "$mnt/first/tree" "$mnt/second"
equals "$other/second/tree" tree
expect "$objects" sort <(find "$cluster"/ost*/objects -type f)
refused 17 "File exists" "$tfs" clone "$mnt/first/tree/wide" "$mnt/second/tree/mixed"
refused 25 "not on a trainfs" "$tfs" clone "$mnt/first/tree" "$WORK/outside"
refused 9 "same mount" "$tfs" clone "$mnt/first/tree" "$other/copy"

echo "-- changes"
overwrite() { printf changed | dd of="$1" bs=1 seek=70000 conv=notrunc status=none; }
append() { echo more >>"$1"; }
shorten() { truncate -s 70001 "$1"; }
lengthen() { truncate -s 900000 "$1"; }
replace() { echo new >"$1"; }
punch() { fallocate --punch-hole -o 65536 -l 131072 "$1"; }
map() { python3 -c 'import mmap, sys; f = open(sys.argv[1], "r+b"); m = mmap.mmap(f.fileno(), 0); m[99999] ^= 1; m.flush()' "$1"; }
head -c 300000 /dev/urandom >original
"$tfs" mkdir -i 0 "$mnt/pairs"
"$tfs" setstripe -E 64K -L mdt -E -1 -c 2 -S 64K "$mnt/pairs"
for change in overwrite append shorten lengthen replace punch map; do
  cp original changed
  $change changed
  for order in "source clone" "clone source"; do
    read -r one two <<<"$order"
    cp original "$mnt/pairs/source"
    "$tfs" clone "$mnt/pairs/source" "$mnt/pairs/clone"
    cmp "$other/pairs/source" "$other/pairs/clone"
    $change "$mnt/pairs/$one"
    for at in "$mnt" "$other"; do cmp changed "$at/pairs/$one" && cmp original "$at/pairs/$two"; done
    $change "$other/pairs/$two"
    for at in "$mnt" "$other"; do cmp changed "$at/pairs/$one" && cmp changed "$at/pairs/$two"; done
    rm "$mnt"/pairs/*
  done
done

echo "-- a writer on another mount keeps its file open"
exec 7>"$other/pairs/log"
echo one >&7
head -c 70000 /dev/zero >&7
"$tfs" clone "$mnt/pairs/log" "$mnt/pairs/early"
echo two >&7
expect "70004 70008" echo "$(stat -c %s "$mnt/pairs/early")" "$(wc -c <"$mnt/pairs/log")"
exec 7>&-

echo "-- the only holder of its own objects needs no copy, and a move takes the clones along"
"$tfs" clone "$mnt/pairs/log" "$mnt/pairs/late"
"$tfs" migrate -q -o 1 "$mnt/pairs/log"
expect "$(layout_of "$mnt/pairs/log" | grep start=)" grep start= <(layout_of "$other/pairs/late")
cmp "$mnt/pairs/log" "$other/pairs/late"
minicluster remount "$other" # A removed clone stays a holder until its last close has reached the MDS.
rm "$mnt/pairs/late"
sync "$mnt/pairs"
generation=$("$tfs" getstripe -g "$mnt/pairs/log")
append "$mnt/pairs/log"
expect "$generation" "$tfs" getstripe -g "$mnt/pairs/log"

rm -r "$mnt/first/tree" "$mnt/pairs"
"$tfs" fsck --repair "$mnt" >checked || fail "$(cat checked)"
minicluster remount "$other"
equals "$other/second/tree" tree
rm -r "$mnt/second/tree"
until_true 60 no_objects
