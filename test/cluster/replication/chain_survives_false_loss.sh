# Two OSTs are declared lost by mistake while the third copy has a corrupt block. When they are found, they keep their
# replicas until those have repaired the members, and then free their space.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas manager # More servers would slow the short form down.
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
start_racks 5
"$tfs" set_param scrub-rate=1G "$mnt"
put_beside_corrupt() { # NAME: fails if the file gets other OSTs.
  rm -f "$mnt/$1" && "$tfs" setstripe -i 2 "$mnt/$1" && put_at 0 300K "$1" &&
    [ "$(osts_of "$mnt/$1")" = "$(osts_of "$mnt/corrupt")" ]
}
for name in corrupt removed rewritten intact; do until_true 60 put_beside_corrupt $name; done
mapfile -t lost < <(osts_of "$mnt/corrupt" | grep -vx 2)
[ ${#lost[@]} = 2 ] || fail "the other copies are on: ${lost[*]}"
copies_on_lost() { osts_of "$mnt/$1" | count_lines -x -e "${lost[0]}" -e "${lost[1]}"; }
copies_of() { osts_of "$mnt/$1" | wc -l; }

echo "-- the rebuild cannot recover a block"
for name in corrupt removed rewritten; do flip_bit "$(replicas_of "$mnt/$name" ost2)" 70000; done
for index in "${lost[@]}"; do minicluster stop "ost$index"; done
for index in "${lost[@]}"; do until_true 60 "$tfs" ost lost "$index" "$mnt"; done
expect_soon 5 copies_of corrupt
until_true 60 chains_are_healthy
until_true 60 health_reports objects_corrupt
minicluster remount "$mnt"
! cat "$mnt/corrupt" >/dev/null 2>&1 || fail "a corrupt block was read"
rm "$mnt/removed" "$WORK/model/removed"
put_at 0 300K rewritten

echo "-- the former members bring it back, and then free their space"
for index in "${lost[@]}"; do
  "$tfs" ost found "$index" "$mnt"
  minicluster start "ost$index"
done
expect_soon 0 copies_on_lost corrupt
all_reads_back
await_equal_replicas 3
"$tfs" scrub start --wait "$mnt"
await_healthy
"$tfs" fsck "$mnt" >"$WORK/fsck" 2>&1 || fail "tfs fsck: $(cat "$WORK/fsck")"
