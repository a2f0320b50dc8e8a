# One checkpoint has the dumps of all MDTs, and each is restored from it. The restore drops a directory hold, and the
# directory totals still pass the check.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
need_program restic restic
cluster_without copies manager # Only the MDTs matter.
short_form_without mds-replicas
up_options=(--mdts 2)
start_cluster 1
mkdir nas new0 new1
printf 'source = "%s"\n[destination.nas]\npath = "%s"\n' "$mnt" "$WORK/nas" >"$policy"
"$tfs" mkdir -i 1 "$mnt/remote"
touch "$mnt/name-on-mdt0" "$mnt/remote/name-on-mdt1"
set_write_behind 1 "$mnt"
"$tfs" mkdir -i 0 "$mnt/held"
touch holding
(
  i=0
  while [ -e holding ]; do
    i=$((i + 1))
    : >"$mnt/held/$i"
    sleep 0.02
  done
) &
holder=$!
until_true 60 test -e "$mnt/held/20"
backup run --class metadata
rm holding
wait "$holder"

"$build/tools/mkfs.trainfs" --fsname=trainfs --mdt --replica new0
"$build/tools/mkfs.trainfs" --fsname=trainfs --mdt --replica --index=1 --mgsnode="$(mds_address)" new1
"$tfs" recover restore --policy "$policy" new1 new0
for index in 0 1; do
  "$build/src/mds/trainfs-mds" --check "new$index"
  grep -q "name-on-mdt$index" "new$index/mdt/data.mdb" || fail "MDT $index lacks its file"
done
