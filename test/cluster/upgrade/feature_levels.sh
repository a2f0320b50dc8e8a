# tfs upgrade on a running file system with three replicas and two MDTs: what blocks it, a change of leader in the
# middle, repeating it, and the level of targets that join later.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It starts at level 0.
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"

mkdir target
mkfs=("$build/tools/mkfs.trainfs" --fsname=trainfs)
fails_with "feature-level" "${mkfs[@]}" --mdt --mgs --feature-level=99 target
fails_with "only to the first MDT" "${mkfs[@]}" --mdt --replica --feature-level=1 target
fails_with "only to the first MDT" "${mkfs[@]}" --mdt --index=1 --mgsnode=mds1 --feature-level=1 target

up_options=(--mds 3 --mdts 2 --feature-level 0 --ost-term "$(by_form 5 10)")
start_cluster 2
source=$(mount_source)
echo before >"$mnt/file"
# The replicas and the second MDT were formatted by the same mkfs, and have not raised the level.
until_true 60 levels_are "0/0 0/0"
until_true 60 status_names "Nothing blocks level 18"
fails_with "already formatted" minicluster up --feature-level 1
fails_with "already formatted" minicluster up --write-behind
fails_with "requires feature level 11" "$tfs" set_param write-behind=on "$mnt"

# Whatever is down might run an older program. No MDT raises its floor.
minicluster stop ost1
minicluster stop mdt1
follower=mds0
leading=$(await_leader)
[ "$leading" != mds0 ] || follower=mds1
minicluster stop $follower
until_true 60 status_names "is unreachable"
status=0
"$tfs" upgrade "$source" 2>said || status=$?
[ $status = 16 ] || fail "exit status $status: $(cat said)"
for blocker in "replica 127.0.0.1:[0-9]* is unreachable.*tfs mds remove" "mdt trainfs-MDT0001 is unreachable" "ost trainfs-OST0001"; do
  grep -q "$blocker" said || fail "'$blocker' is not in: $(cat said)"
done
minicluster start $follower
minicluster start mdt1
until_true 60 status_names "OST0001 is down; start its OSS with the new program, or use --allow-down-osts"
fails_with "OST0001" "$tfs" upgrade "$mnt"
fails_with "run 'tfs upgrade --allow-down-osts' first" "$tfs" ost lost 1 "$mnt"
until_true 60 levels_are "0/0 0/0"

until_true 60 "$tfs" upgrade --allow-down-osts "$source" &
upgrade=$!
until_true 60 "$tfs" mds transfer "$source"
wait $upgrade
until_true 60 levels_are "$newest $newest"
expect "trainfs is at feature level 18; the highest level is 18" "$tfs" upgrade "$mnt"
"$tfs" upgrade --status --json "$mnt" | python3 -c '
import json, sys
status = json.load(sys.stdin)
assert (status["level"], status["highest_level"], status["blockers"]) == (18, 18, []), status
assert status["mdts"][1] == {"name": "trainfs-MDT0001", "floor": 18, "level": 18}, status'

# The OST returns, a third MDT joins, and the level survives a crash.
minicluster kill mdt1
minicluster up --mdts 3 >/dev/null
until_true 60 levels_are "$newest $newest $newest"
expect 0 counter "$mnt" write_behind.enabled
set_write_behind 1 "$mnt"
"$tfs" setstripe -c 2 -S 64K "$mnt/wide"
head -c 300K /dev/urandom | tee data >"$mnt/wide"
cmp data "$mnt/wide"
expect before cat "$mnt/file"
