# In three racks, the fragments of an OST that is lost, replaced, absent or drained are rebuilt within the rack rule, with
# the least traffic. A file that cannot be rebuilt holds no other back. Health, maintenance and fsck know degraded groups.
# Sanitized: a member rebuilds on several workers while it serves, and while the chain table changes.
# Time limit: 1200 s
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without manager # The MDS and the OSSs rebuild without it.
short_form_without mds-replicas # More servers would slow the short form down.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
start_racks 9
"$tfs" set_param chains-per-ost="$(by_form 1 4)" "$mnt"
mapfile -t names < <(seq -f 'file%g' "$(by_form 4 12)")
put_encoded 16M "${names[@]}"
save_fragments
keeps_rack_rule

fullest_ost() { all_fragments | sed 's,.*/ost\([0-9]*\)/objects/.*,\1,' | sort | uniq -c | sort -n | awk 'END { print $2 }'; }
await_rebuilt() { # [OST]: without that one.
  await_saved_fragments "$@"
  expect_soon healthy group_states
  keeps_rack_rule "$@"
}
lose() { # OST
  take_down "$1"
  lose_and_count "$1" 97 102 await_rebuilt "$1"
  replace_disk "$1"
  await_healthy
}
is_drained() { grep -q '"drained"' <("$tfs" ost drain --status --json "$1" "$mnt" 2>/dev/null); } # OST
drain() { # OST
  "$tfs" ost drain --no-wait "$1" "$mnt"
  until_true 120 is_drained "$1"
  await_rebuilt
  expect 0 fragment_bytes_on "$1"
  "$tfs" ost drain --cancel "$1" "$mnt"
}
for action in lose drain; do
  for index in $(by_form "$(fullest_ost)" "$(seq 0 8)"); do
    echo "-- $action OST $index"
    $action "$index"
  done
done

echo "-- health and maintenance with two members down"
read -r first second third <<<"$(holders file1 0 4 1)"
"$tfs" ost maintenance "$third" on "$mnt"
"$tfs" ost maintenance "$third" off "$mnt"
take_down "$first" "$second"
await_offline "$first" "$second"
refused 1 "parity groups have no margin left" "$tfs" health "$mnt"
refused 16 "would have 3 fragments" "$tfs" ost maintenance "$third" on "$mnt"
bring_up "$second"

echo "-- an absent OST is rebuilt, and deletes its fragments when it returns"
"$tfs" set_param rebuild-after=2 "$mnt"
await_rebuilt "$first"
"$tfs" set_param rebuild-after=default "$mnt"
bring_up "$first"
await_healthy
await_rebuilt

echo "-- fsck --repair while a replaced disk is rebuilt"
"$tfs" set_param rebuild-rate=1 "$mnt"
index=$(fullest_ost)
take_down "$index"
replace_disk "$index"
until_true 60 has_group_in rebuilding
"$tfs" fsck --repair "$mnt"
reads_back file1
"$tfs" set_param rebuild-rate=default "$mnt"
await_healthy
await_rebuilt
expect "" find "$cluster" -path '*/set-aside/*' -type f
fsck_is_clean

echo "-- one hopeless file"
if [ "$TRAINFS_FORM" = full ]; then
  # These are sparse, so their rebuild must keep the holes.
  mkdir "$mnt/many"
  head -c 4K /dev/urandom >piece
  for number in {1..1000}; do dd if=piece of="$mnt/many/$number" bs=1M seek=16 status=none; done
  dd if=piece of="$mnt/many/huge" bs=1M seek=$((1 << 20)) status=none
  expect "1001 0 0" summary --parity 4+2 "$mnt/many"
fi
count_replicas() { find "$cluster"/ost*/objects -type f -name '*00????' | wc -l; }
expect_soon 0 count_replicas
inode=$(printf %016x "$(stat -c %i "$mnt/file1")")
other_names() { fragment_names "$@" | grep -v "^$inode" | md5sum; }
names_before=$(other_names) before=$(stored_bytes)
read -r first second third <<<"$(holders file1 0 1 4)"
take_down "$first" "$second" "$third"
for number in 1 4; do rm "$(fragment_file file1 $number)"; done
bring_up "$second" "$third"
await_offline "$first"
others_are_stored() { [ "$(other_names "$first")" = "$names_before" ] && [ "$(group_states)" = healthy ]; }
lose_and_count "$first" 0 102 until_true 300 others_are_stored
replace_disk "$first"
expect_soon healthy group_states
within "stored" "$(stored_bytes)" "$before" 80 110
minicluster remount "$mnt"
expect 128 check_reads errors file1 # The blocks of fragments 0 and 1
refused 117 "file1" "$tfs" fsck "$mnt"
for name in "${names[@]:1}"; do parity_is_right "$name"; done
[ "$TRAINFS_FORM" = short ] || for name in 1 500 1000 huge; do cmp piece <(tail -c 4K "$mnt/many/$name"); done
rm "$mnt/file1" "$WORK/model/file1"
expect_soon "" find "$cluster"/ost*/objects -name "$inode*"
all_reads_back

echo "-- ten nodes in three racks are too few for 6+3"
minicluster add >/dev/null
names_the_racks() { grep -q "that needs 3 racks of 4 nodes" <("$tfs" migrate --parity 6+3 "$mnt/file2" 2>&1); }
until_true 60 names_the_racks
expect 4+2 code_of file2
