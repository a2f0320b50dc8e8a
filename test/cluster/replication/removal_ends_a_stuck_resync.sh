# A head that serves alone has lost the file of an object, as after a power cut in the middle of a destroy. The resync
# cannot end, so the chain takes no writes. It still destroys that object once its file is removed, and no other.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without mds-replicas manager layout # Only the OSSs take part, and each file must be one object.
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
start_racks 3
"$tfs" set_param chains-per-ost=1 "$mnt"

mkdir "$mnt/others"
"$tfs" setstripe -i 0 "$mnt/others"
for number in {1..300}; do echo data >"$mnt/others/$number"; done # more than one round of the reaper
sync "$mnt"/others/*
for name in stuck late kept; do "$tfs" setstripe -i 0 "$mnt/$name"; done
"$tfs" setstripe -i 1 "$mnt/elsewhere"
for name in stuck kept elsewhere; do put_at 0 4K $name; done
other=$(replicas_of "$mnt/others/1" ost0) elsewhere=$(replicas_of "$mnt/elsewhere" ost0)
await_settled

members() { # The state of each, and whether it is complete.
  "$tfs" getstripe --json "$mnt/kept" | python3 -c '
import json, sys
print(*["{state}:{complete}".format(**each).lower() for each in json.load(sys.stdin)[0]["components"][0]["objects"][0]["replicas"]])'
}
# lose_from_lone_head NAME: ost2 misses a write, so a resync covers the object. ost1 stays complete.
lose_from_lone_head() {
  local replica name
  minicluster stop ost2
  put_at 0 4K "$1"
  replica=$(replicas_of "$mnt/$1" ost0)
  await_settled
  minicluster stop ost1
  expect_soon "serving:true offline:true offline:false" members
  minicluster stop ost0
  rm "$replica"
  for name in ost0 ost1 ost2; do minicluster start $name; done
  until_true 60 health_reports rebuild_stuck
}

echo "-- the resync gets stuck"
lose_from_lone_head stuck
expect_soon "serving:true syncing:true syncing:false" members

echo "-- other objects of that chain stay, and the syncing member stays complete"
rm -r "$mnt/others" "$mnt/elsewhere" "$WORK/model/elsewhere"
until_true 60 test ! -e "$elsewhere"
[ -e "$other" ] || fail "a chain that takes no changes has destroyed an object that blocks nothing"
expect_soon "serving:true syncing:true syncing:false" members

echo "-- the removal ends the resync"
rm "$mnt/stuck" "$WORK/model/stuck"
await_healthy
until_true 60 test ! -e "$other"

echo "-- the same if only one syncing member has the object"
lose_from_lone_head late
rm "$mnt/late" "$WORK/model/late"
until_true 120 chains_are_healthy
"$tfs" scrub start --wait "$mnt" # Until then, ost2 reports the object that it could not get.
await_healthy

put_at 4K 4K kept
await_equal_replicas 3
all_reads_back
"$tfs" fsck "$mnt"
