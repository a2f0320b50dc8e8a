# Fragment files that are shortened, emptied, exchanged, missing or corrupt cause no wrong byte, and a scrub repairs them
# without a reader. Damage counts by row. A block that cannot be decoded fails alone, and the scrub reports it.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas manager # More servers would slow the short form down.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
start_nodes 7
"$tfs" set_param scrub-rate=1G "$mnt"
names=(lengths swapped rows parity table)
put_encoded 16M "${names[@]}"
save_fragments
table_offset=$((4 * mib))

saved() { echo "$WORK/saved/$(basename "$(fragment_file "$@")")"; } # NAME NUMBER
flip() { flip_bit "$(fragment_file "$1" "$2")" "$3"; }              # NAME NUMBER OFFSET
overwrite() { cat "$(saved "$3" "$4")" >"$(fragment_file "$1" "$2")"; } # NAME NUMBER FROM_NAME FROM_NUMBER
damage() {
  truncate -s -100000 "$(fragment_file lengths 0)"
  truncate -s 0 "$(fragment_file lengths 2)"
  overwrite swapped 0 swapped 1
  overwrite swapped 1 rows 1
  for number in 0 1 2 3; do flip rows $number $((number * mib + 70000)); done
  # A decoder must pass over the first parity fragment of these.
  flip parity 0 70000
  flip parity 4 70001
  flip table 1 70000
  flip table 4 $((table_offset + 40))
  # No read meets this one.
  flip parity 5 $((3 * mib))
  ! has_saved_fragments >/dev/null 2>&1 || fail "the damage has had no effect"
}
scrub() { "$tfs" scrub start --wait "$mnt"; }

echo "-- a scrub repairs everything without a reader"
damage
scrub
await_saved_fragments

echo "-- reads return the right bytes"
minicluster remount "$mnt"
damage
for name in "${names[@]}"; do check_reads read "$name"; done
(($(counter "$mnt" parity_decoded_bytes) > 0)) || fail "the client has decoded nothing"

echo "-- a missing fragment, and a bad bit only in a table"
scrub
await_saved_fragments
index=$(holders rows 5)
minicluster stop "ost$index"
rm "$(fragment_file rows 5)"
bring_up "$index"
await_healthy
! "$tfs" fsck "$mnt" >checked 2>&1 || has_saved_fragments || fail "tfs fsck has not noticed the missing fragment"
flip table 5 $((table_offset + 2047))
scrub
await_saved_fragments
await_healthy
fsck_is_clean

echo "-- three bad blocks at one offset"
for number in 0 4 5; do flip rows $number 70000; done
minicluster remount "$mnt"
expect 1 check_reads errors rows
refused 1 rows scrub
await_degraded
for number in 1 2 3; do cmp "$(fragment_file rows $number)" "$(saved rows $number)"; done

echo "-- a scrub also compares a corrupt fragment with the others"
files=() indexes=()
for number in 1 2 3; do files+=("$(fragment_file rows $number)") indexes+=("$(holders rows $number)"); done
log=$cluster/log/ost$(holders rows 0).log
for index in "${indexes[@]}"; do minicluster stop "ost$index"; done
rm "${files[@]}"
bring_up "${indexes[@]}"
refused 1 rows scrub
grep -q 'scrub: too few good fragments' "$log" || fail "the scrub has not compared the corrupt fragment"
inode=$(printf %016x "$(stat -c %i "$mnt/rows")")
rm "$mnt/rows" "$WORK/saved/$inode"*
await_saved_fragments
scrub
await_healthy
