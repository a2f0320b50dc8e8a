# The session of a worker that exits ends at once, but not that of one whose connections break. In the full form, idle
# workers keep their open files and see all changes, also after a failover.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
short_form_without mds-replicas copies manager # They have no part in the end of a session.
start_cluster 1
source=$(cluster_source)
MDS=${source%%:/*} MNT=$mnt CLUSTER=$cluster /usr/bin/python3 "$ROOT/test/cluster/library/workers.py"
evicted_nobody
