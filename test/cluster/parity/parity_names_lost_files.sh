# More disks of a group are replaced than its code can bear. The group then serves again, but `tfs health` still reports
# the loss, and `tfs find -lost` still names the files. It names those of a forced chain too.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas manager # More servers would slow the short form down.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
start_nodes 7
"$tfs" set_param scrub-rate=1G "$mnt"
"$tfs" set_param chains-per-ost=1 "$mnt"
put_encoded 16M encoded
lost_files() { "$tfs" find "$mnt" -type f -lost -printf '%f\n' | sort | xargs; }
health_says() { grep -qF -- "$1" <("$tfs" health "$mnt"); }
# lose_disks OST...
lose_disks() {
  local index
  take_down "$@"
  for index; do "$tfs" ost lost "$index" "$mnt"; done
}
# replace_disks OST...: and accepts the loss of the chains that had no other member.
replace_disks() {
  local index
  for index; do replace_disk "$index"; done
  until_true 60 "$tfs" check osts "$mnt"
  until_true 120 has_settled
}
has_settled() {
  "$tfs" chain force --yes --all "$mnt" && grep -q "are healthy" <("$tfs" chain list "$mnt")
}

echo "-- a group loses a data fragment and both parity fragments"
read -ra osts <<<"$(holders encoded 3 4 5)"
expect "" lost_files
lose_disks "${osts[@]}"
expect encoded lost_files
replace_disks "${osts[@]}"
until_true 60 health_says "tfs find $mnt -type f -lost"
refused 1 "could not repair" "$tfs" health "$mnt"
expect encoded lost_files

echo "-- new files on these OSTs are not listed"
put_encoded 16M intact
put 1M copied
expect encoded lost_files

echo "-- the finding ends with the file"
rm "$mnt/encoded" "$mnt/intact"
await_healthy

[ "$TRAINFS_FORM" = full ] || exit 0 # The rest waits for further leases.
echo "-- a chain loses all its disks"
mapfile -t osts < <(osts_of "$mnt/copied")
lose_disks "${osts[@]}"
expect copied lost_files
replace_disks "${osts[@]}"
minicluster remount "$mnt"
for number in {1..8}; do put 1M "new$number"; done
expect copied lost_files
refused 117 copied "$tfs" fsck "$mnt"
