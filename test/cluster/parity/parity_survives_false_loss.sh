# Two OSTs are declared lost by mistake while a third fragment has a bad block. `tfs health` reports what the rebuild
# could not recover. When the OSTs are found, they keep their fragments until those have repaired the others.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas manager # More servers would slow the short form down.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
start_nodes 8
"$tfs" set_param scrub-rate=1G "$mnt"
"$tfs" set_param chains-per-ost=1 "$mnt"
put_encoded 16M file
save_fragments
read -ra lost <<<"$(holders file 0 1)"
reports_corruption() { count_lines objects_corrupt <("$tfs" health --json "$mnt"); }

echo "-- the rebuild cannot recover a block"
flip_bit "$(fragment_file file 2)" 70000
take_down "${lost[@]}"
await_offline "${lost[@]}"
for index in "${lost[@]}"; do "$tfs" ost lost "$index" "$mnt"; done
expect_soon "" of_groups "member['ost'] if member['ost'] in (${lost[0]}, ${lost[1]}) else None"
expect_soon 1 reports_corruption
minicluster remount "$mnt"
expect 3 check_reads errors file # One block in each of the three fragments.

echo "-- the former members bring it back, and then free their space"
for index in "${lost[@]}"; do "$tfs" ost found "$index" "$mnt"; done
bring_up "${lost[@]}"
expect_soon "0 1 2 3 4 5" stored_parts file
"$tfs" scrub start --wait "$mnt"
await_saved_fragments
check_reads read file
await_healthy
fsck_is_clean
