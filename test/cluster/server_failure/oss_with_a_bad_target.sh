# An OSS serves its good targets although others are missing or corrupt, and names those in its log.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without copies # It adds its own OSTs, and a file must depend on one of them.
# shellcheck source=test/lib/harness/own_oss.sh
. "$ROOT/test/lib/harness/own_oss.sh"
start_cluster 1
mkdir "$WORK/unformatted" "$WORK/corrupt"
"$build/tools/mkfs.trainfs" --fsname=trainfs --ost --index=1 --mgsnode="$(mds_address)" "$WORK/corrupt" >/dev/null
head -c 65536 /dev/zero | tr '\0' x >"$WORK/corrupt/index/data.mdb"

start_oss 2 --accept-older-copy "$WORK/missing" "$WORK/unformatted" "$WORK/corrupt"
for name in missing unformatted corrupt; do
  grep -qF "not serving $WORK/$name:" <(logged error "$cluster/log/own.log") || fail "the log does not name $name"
done
"$tfs" setstripe -i 2 "$mnt/file"
echo served | dd of="$mnt/file" conv=fsync status=none
expect served cat "$mnt/file"

# A disk that comes late is served without a restart by hand. The others do not count as older copies again, so
# their unsynced writes stay valid.
exec 5>"$mnt/file"
echo unsynced >&5
"$build/tools/mkfs.trainfs" --fsname=trainfs --ost --index=3 --mgsnode="$(mds_address)" "$WORK/unformatted" >/dev/null
until_true 60 checked 3 'entry["active"]'
python3 -c 'import os; os.fsync(5)'
exec 5>&-
echo again | dd of="$mnt/file" conv=fsync status=none
expect again cat "$mnt/file"

status=0
"$build/src/oss/trainfs-oss" --data-listen=127.0.0.1:0 "$WORK/missing" "$WORK/corrupt" 2>"$WORK/said" || status=$?
[ $status = 1 ] || fail "an OSS without a good target exited with $status"
