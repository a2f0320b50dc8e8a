# A rebuild of fragments goes on after its target, a source or the leading MDS is killed, and leaves no wrong or stray
# fragment. The rebuild of a huge sparse file reads and writes only its data.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without manager # The MDS and the OSSs rebuild without it.
short_form_without mds-replicas # More servers would slow the short form down.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
start_nodes 7
"$tfs" set_param chains-per-ost=1 "$mnt"

echo "-- a sparse file"
gib=$(by_form 16 1024)
head -c 4M /dev/urandom >piece
offsets_mib=(0 64 4096 $((gib * 512)) $((gib * 1024 - 4)))
for offset in "${offsets_mib[@]}"; do dd if=piece of="$mnt/sparse" bs=1M seek="$offset" conv=notrunc,fsync status=none; done
expect "1 0 0" summary --parity 4+2 "$mnt/sparse"
has_no_replica() { [[ $(stored_parts sparse) != -1* ]]; }
until_true 60 has_no_replica
lost=$(holders sparse 0) names=$(fragment_names)
take_down "$lost"
is_rebuilt() { [ "$(fragment_names "$lost")" = "$names" ] && [ "$(group_states)" = healthy ]; }
lose_and_count "$lost" 1 125 until_true 120 is_rebuilt # A row with data costs a whole block of a table.
replace_disk "$lost"
await_healthy
within "stored" "$(stored_bytes)" $((30 * mib + $(object_count "$mnt/sparse") * 131072)) 1 100
for offset in "${offsets_mib[@]}"; do
  dd if="$mnt/sparse" bs=1M skip="$offset" count=4 iflag=direct status=none | cmp - piece
done
fsck_is_clean
rm "$mnt/sparse"
until_true 60 no_objects

put_encoded "$(by_form 32M 256M)" file
save_fragments
kill_source() {
  take_down "$1"
  bring_up "$1"
}
kill_leader() {
  minicluster kill "$(await_leader)"
  minicluster start mds
}
has_begun() { (($(ost_total $rebuild_written) > written_before)); }
await_syncing() { expect_soon "$target" of_groups 'member["ost"] if member["state"] == "syncing" else None'; }
# A member keeps the data blocks that it has rebuilt, but starts over with parity.
for number in $(by_form 4 "0 4"); do
  echo "-- kills during the rebuild of fragment $number"
  "$tfs" set_param rebuild-rate=2M "$mnt"
  lost=$(holders file "$number")
  take_down "$lost"
  written_before=$(ost_total $rebuild_written)
  rm "$(fragment_file file "$number")"
  "$tfs" ost lost "$lost" "$mnt" >/dev/null
  until_true 60 has_begun
  target=$(holders file "$number")
  for fault in $(by_form "" "kill_source kill_leader"); do
    await_syncing
    $fault "$(holders file 1)"
  done
  await_syncing
  take_down "$target"
  reads_back file
  "$tfs" set_param rebuild-rate=default "$mnt"
  bring_up "$target"
  replace_disk "$lost"
  await_healthy
  await_saved_fragments
done
fsck_is_clean
