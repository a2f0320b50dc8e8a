# A drained OST has the only good copy of a block, but cannot read it for a while. `tfs ost remove` refuses it until its
# successor has the block, or the file is gone.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas manager # More servers would slow the short form down.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
start_nodes 10
"$tfs" set_param scrub-rate=1G chains-per-ost=1 "$mnt"

# drain_last_copy NAME: sets $index to the drained OST, and $fragment to its file. A second flip of the bit heals that.
drain_last_copy() {
  put_encoded 16M "$1"
  index=$(holders "$1" 0) fragment=$(fragment_file "$1" 0)
  for number in 0 1 2; do flip_bit "$(fragment_file "$1" $number)" 70000; done
  "$tfs" ost drain "$index" "$mnt"
  removal_is_refused
}
removal_is_refused() { refused 16 "may have the last copy" "$tfs" ost remove "$index" "$mnt"; }
scrub() { "$tfs" scrub start --wait "$mnt"; }

echo "-- the successor gets the block"
drain_last_copy healed
minicluster stop "ost$index"
removal_is_refused
bring_up "$index"
flip_bit "$fragment" 70000
until_true 60 scrub
"$tfs" ost remove "$index" "$mnt"
minicluster stop "ost$index"
rm -f "$fragment"
scrub
minicluster remount "$mnt"
check_reads read healed
rm "$mnt/healed"

echo "-- the file is removed"
drain_last_copy removed
rm "$mnt/removed"
until_true 60 "$tfs" ost remove "$index" "$mnt"
minicluster stop "ost$index"

echo "-- all members are lost, and then the OST too"
drain_last_copy lost
mapfile -t members < <(osts_of "$mnt/lost" | grep -vx "$index")
for member in "${members[@]}"; do minicluster stop "ost$member"; done
for member in "${members[@]}"; do until_true 60 "$tfs" ost lost "$member" "$mnt"; done
refused 11 "may have the last copy" "$tfs" ost remove "$index" "$mnt" # No member is left to know of the damage.
minicluster stop "ost$index"
until_true 60 "$tfs" ost lost "$index" "$mnt"
"$tfs" ost remove "$index" "$mnt"
