# With a single MDS, only the calls that need a damaged page fail, and the way back that health names works.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/faults/mdt_faults.sh
. "$ROOT/test/lib/faults/mdt_faults.sh"
cluster_without all # Another replica would repair it.
start_cluster 1
touch "$mnt/file"
setfattr -n user.lost -v "$(printf 'precious%05000d' 0)" "$mnt/file"
minicluster stop mds0
rot precious "$cluster/mds0/mdt/data.mdb"
minicluster start mds0
minicluster remount "$mnt"

fails_with "Input/output error" timeout "$(scaled 60)" getfattr -n user.lost "$mnt/file"
fails_with "Input/output error" timeout "$(scaled 60)" setfattr -x user.lost "$mnt/file"
fails_with "delete DIR/mdt/data.sums" timeout "$(scaled 60)" "$tfs" health "$mnt"
fails_with "not repairing anything" timeout "$(scaled 60)" "$tfs" fsck --repair "$mnt"
echo written >"$mnt/other"
minicluster kill mds0
minicluster start mds0
expect written cat "$mnt/other"

minicluster stop mds0
rm "$cluster/mds0/mdt/data.sums"
minicluster start mds0
rm "$mnt/file"
await_healthy
