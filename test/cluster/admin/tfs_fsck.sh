# tfs fsck looks at objects, too: one that is missing, one that is damaged, and one that no file has are told, and the last is removed
# if that is wanted; an OST that is away is named.
. "$ROOT/test/cluster/lib.sh"
cluster_without copies # It removes the only copy of an object.
short_form_without mds-replicas manager # More servers would slow the fast run down.
mnt=$WORK/mnt
start_cluster 2 "$mnt"
"$tfs" setstripe -c 2 -S 64K "$mnt"
for i in $(seq 20); do head -c 200000 /dev/zero >"$mnt/$i"; done
: >"$mnt/empty"
rm "$mnt/1"
# Write-behind may still have the last reports and the unlink in its queue.
has_38_consistent_objects() {
  "$tfs" fsck "$mnt" >"$WORK/out" || fail "fsck has failed: $(cat "$WORK/out")"
  grep -q "^trainfs-MDT0000: 38 objects, 0 problems$" "$WORK/out"
}
until_true 60 has_38_consistent_objects

# Metadata is mended first, and found sound afterwards; there is nothing to mend here.
"$tfs" fsck --repair "$mnt" >"$WORK/out" || fail "it cannot repair: $(cat "$WORK/out")"
grep -q "^trainfs-MDT0000 (repair): [0-9]* records, 0 problems$" "$WORK/out" || fail "$(cat "$WORK/out")"
grep -q "^trainfs-MDT0000 at .*: [0-9]* records, 0 problems$" "$WORK/out" || fail "$(cat "$WORK/out")"

is_wrong() { "$tfs" fsck "$mnt" >"$WORK/out"; [ $? = 117 ]; }
objects_of() { find "$cluster/$1/objects" -name "$(printf %016x "$2")*"; }  # OST INODE
lost=$(stat -c %i "$mnt/5") gone=$(stat -c %i "$mnt/6")
stray=$(objects_of ost0 "$gone")
cp "$stray" "$WORK/stray"
rm "$mnt/6"
is_destroyed() { [ ! -e "$stray" ]; }
until_true 60 is_destroyed
minicluster stop ost0
minicluster stop ost1
cp "$WORK/stray" "$stray"
rm "$(objects_of ost1 "$lost")"
minicluster start ost0
minicluster start ost1
is_wrong || fail "it is content: $(cat "$WORK/out")"
cat "$WORK/out"
grep -q "object $(printf %016x "$lost").* of inode $lost (/5) is .* on trainfs-OST0001" "$WORK/out" || fail "the lost object is not told"
grep -q "object ${stray##*/} of inode $gone is on trainfs-OST0000, but no file refers to it" "$WORK/out" || fail "the stray one is not told"
grep -q "objects, 2 problems" "$WORK/out" || fail "there is more"

# One is removed, while files are made, written and removed; the other cannot be made up.
python3 - "$mnt" "$WORK" <<'EOF' &
# Each file is what was written, also one that is removed and open. Ends when there is a file `enough`.
import os, sys
top, work = sys.argv[1:]
turn = 0
while not os.path.exists(f"{work}/enough"):
    turn += 1
    data = str(turn).encode() * 50000
    with open(f"{top}/work", "w+b") as file:
        file.write(data)
        if turn % 2:
            os.unlink(f"{top}/work")
        file.flush()
        os.fsync(file.fileno())
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        file.seek(0)
        assert file.read() == data, turn
EOF
worker=$!
for _ in $(seq "$(by_form 1 5)"); do
  "$tfs" fsck --repair "$mnt" >"$WORK/out" && fail "the lost object is not told any more"
done
touch "$WORK/enough"
wait "$worker" || fail "a program got an error, or other data"
is_destroyed || fail "the stray object is there: $(cat "$WORK/out")"
[ -s "$cluster/ost0/set-aside/${stray##*/}".* ] || fail "the stray object was not set aside"
is_wrong || fail "the lost object is not told any more"
grep -q "objects, 1 problems" "$WORK/out" || fail "something else is wrong: $(cat "$WORK/out")"
cat "$mnt/5" >/dev/null 2>&1 && fail "a file without an object can be read"

minicluster stop ost1
is_wrong || fail "it is content without an OST"
grep -q "trainfs-OST0001 could not be checked: it is down" "$WORK/out" || fail "$(cat "$WORK/out")"
