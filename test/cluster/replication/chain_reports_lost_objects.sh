# Two OSTs are declared lost by mistake, and the third loses an object: first with its whole disk, then only the file. The commands
# name the file, and it can be restored from the OSTs that are found.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas manager # More servers would slow the short form down.
# shellcheck source=test/lib/parity/parity.sh
. "$ROOT/test/lib/parity/parity.sh"
start_racks 5
"$tfs" set_param scrub-rate=1G chains-per-ost=1 "$mnt"

put_on_ost2() { # NAME: sets $others to the OSTs with the other copies.
  "$tfs" setstripe -c 1 -i 2 "$mnt/$1"
  put_at 0 300K "$1"
  await_settled
  mapfile -t others < <(osts_of "$mnt/$1" | grep -vx 2)
  [ ${#others[@]} = 2 ] || fail "the other copies are on: ${others[*]}"
}
stop_all_copies() { for index in "${others[@]}" 2; do minicluster stop "ost$index"; done; }
lose_others() { for index in "${others[@]}"; do until_true 60 "$tfs" ost lost "$index" "$mnt"; done; }
find_others() {
  for index in "${others[@]}"; do "$tfs" ost found "$index" "$mnt"; done
  bring_up "${others[@]}"
}
fsck_reports() { # PATTERN [OPTION]
  ! "$tfs" fsck "${@:2}" "$mnt" >"$WORK/fsck" 2>&1 || fail "tfs fsck found no problem"
  grep -q "$1" "$WORK/fsck" || fail "tfs fsck: $(cat "$WORK/fsck")"
}
restore() { # NAME OBJECT_FILE
  cp "$2" "$mnt/restored"
  mv "$mnt/restored" "$mnt/$1"
  reads_back "$1"
}
logs_on_others() { for index in "${others[@]}"; do until_true 60 grep -q "$1" "$cluster/log/ost$index.log"; done; }

echo "-- a forced chain lacks the object"
put_on_ost2 forced
object=$(basename "$(replicas_of "$mnt/forced" ost2)")
stop_all_copies
lose_others
replace_disk 2
force() { "$tfs" chain force --yes --all "$mnt" && chains_are_healthy; }
until_true 60 force
find_others
logs_on_others "setting aside object $object.* in .*/set-aside"
expect_soon "" replicas_of "$mnt/forced"
for index in "${others[@]}"; do cmp "$cluster/ost$index/set-aside/$object".* "$WORK/model/forced"; done
await_healthy
minicluster remount "$mnt"
expect "$mnt/forced" "$tfs" find "$mnt" -type f -lost
fsck_reports "(/forced) is missing" --repair
restore forced "$cluster/ost${others[0]}/set-aside/$object".*
"$tfs" fsck "$mnt" >"$WORK/fsck" 2>&1 || fail "tfs fsck: $(cat "$WORK/fsck")"

echo "-- the object's file is missing when its chain is rebuilt"
put_on_ost2 missing
file=$(replicas_of "$mnt/missing" ost2)
stop_all_copies
rm "$file"
bring_up 2
lose_others
until_true 60 health_reports objects_corrupt
until_true 60 chains_are_healthy
minicluster remount "$mnt"
expect "$mnt/missing" "$tfs" find "$mnt" -type f -lost
find_others
logs_on_others "keeping object ${file##*/}"
until_true 60 chains_are_healthy
! "$tfs" scrub start --wait "$mnt" >"$WORK/scrub" || fail "the scrub found no problem"
grep -q "^corrupt: .* $mnt/missing$" "$WORK/scrub" || fail "tfs scrub: $(cat "$WORK/scrub")"
health_reports objects_corrupt || fail "tfs health does not report the scrub's result"
fsck_reports "(/missing) is lost" --repair
expect "$(printf '%s\n' "${others[@]}")" osts_of "$mnt/missing"
"$tfs" ost drain "${others[0]}" "$mnt"
refused 16 "may have the last copy" "$tfs" ost remove "${others[0]}" "$mnt"
"$tfs" ost drain --cancel "${others[0]}" "$mnt"
restore missing "$(replicas_of "$mnt/missing" "ost${others[0]}")"
for index in "${others[@]}"; do restart "ost$index"; done # They then ask the members again at once.
await_equal_replicas 3
"$tfs" scrub start --wait "$mnt"
await_healthy
"$tfs" fsck "$mnt" >"$WORK/fsck" 2>&1 || fail "tfs fsck: $(cat "$WORK/fsck")"
