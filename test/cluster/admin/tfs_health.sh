# tfs health names each failed part and exits 0, 1 or 2. tfs check and tfs mds status fail with it.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It names and counts the targets.
up_options=(--mds 3)
start_cluster 2
source=$(awk -v at="$mnt" '$2 == at {print $1}' /proc/mounts)
first=$(address_of mds0) second=$(address_of mds1)

# Prints the exit status and the findings.
health() {
  local status=0
  "$tfs" health --json "$source" >"$WORK/health.json" || status=$?
  python3 -c '
import json, sys
(report,) = json.load(sys.stdin)
assert report["state"] == ["healthy", "degraded", "unavailable"][int(sys.argv[1])]
assert all(all(finding.values()) for finding in report["findings"])
print(sys.argv[1], *sorted(each["kind"] + ":" + each["target"] for each in report["findings"]))' $status <"$WORK/health.json"
}
fails_with() { # TEXT COMMAND...
  ! "${@:2}" >"$WORK/said" 2>&1 && grep -qF -- "$1" "$WORK/said"
}

expect_soon 0 health
cp "$tfs" "$WORK/tfs"
chmod a+x "$WORK"
expect_soon "trainfs is healthy (MDT replicas up: 3 of 3, OSTs up: 2 of 2, clients: 1)" \
  setpriv --reuid=65534 ./tfs health "$source"
fails_with "is not of the form" "$tfs" health "no host:/trainfs"
until_true 60 fails_with wrong_name "$tfs" health --json "${source%/*}/typo"
freeze client0
fails_with mount_failed timeout -s KILL "$(scaled 60)" "$tfs" health --json "$mnt"
thaw

minicluster kill ost1
expect_soon "1 ost_down:trainfs-OST0001" health
minicluster kill ost0
expect_soon "2 no_osts:trainfs ost_down:trainfs-OST0000 ost_down:trainfs-OST0001" health
minicluster start ost0
minicluster start ost1

minicluster kill mds0
expect_soon "1 replica_down:trainfs-MDT0000@$first" health
until_true 60 fails_with "degraded: replica $first" "$tfs" check all "$mnt"
minicluster kill mds1
down=$(printf 'replica_down:trainfs-MDT0000@%s\n' "$first" "$second" | LC_ALL=C sort | xargs)
expect_soon "2 no_quorum:trainfs-MDT0000 $down" health
until_true 60 fails_with "no replica is the leader" "$tfs" mds status "$source"
minicluster start mds0
minicluster start mds1
expect_soon 0 health

# An OST that was refused from the start is in no list of targets.
mkdir "$WORK/foreign"
"$build/tools/mkfs.trainfs" --fsname=other --ost --index=010 --mgsnode="${source%:/*}" "$WORK/foreign" >/dev/null
"$build/src/oss/trainfs-oss" --data-listen=127.0.0.1:0 "$WORK/foreign" 2>"$WORK/foreign.log" &
foreign=$!
at_exit+=("kill $foreign")
expect_soon "1 target_refused:trainfs-OST000a" health
until_true 60 fails_with 'not "other"' "$tfs" health "$mnt"
until_true 60 fails_with 'not "other"' "$tfs" check osts "$mnt"
kill $foreign
wait $foreign

# A replica is formatted as a new file system. Nothing else runs that could switch to it.
for node in client0 ost0 ost1 mds0; do minicluster stop $node; done
"$build/tools/mkfs.trainfs" --reformat --fsname=trainfs --mdt --mgs "$cluster/mds0" >/dev/null
minicluster start mds0
until_true 60 fails_with "another file system of the same name" "$tfs" health "$source"
until_true 60 fails_with "belongs to a different target" "$tfs" mds status "$second:/trainfs"
