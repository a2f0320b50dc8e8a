# The CSI driver unmounts a volume only when the servers have its changes, and fails once for lost ones.
# Full only: it waits for an eviction.
# shellcheck source=test/lib/harness/csi.sh
. "$ROOT/test/lib/harness/csi.sh"
# shellcheck source=test/lib/harness/unsent.sh
. "$ROOT/test/lib/harness/unsent.sh"
cluster_keeps write-behind
start_cluster 1
start_driver
mkdir "$mnt/data"
for pod in one two; do succeeds publish_static /data $pod; done

queue_files "$pods/one/sent"
seconds=1 refused '^DeadlineExceeded' unpublish one
thaw
succeeds unpublish one
has_queued_files "$mnt/data/sent"

pid=$(mount_detail "$pods/two" client_pid)
queue_files "$pods/two/lost"
frozen=$pid
kill -STOP "$pid"
minicluster kill mds0
minicluster start mds0
ls "$mnt/data/lost" >/dev/null
thaw
refused '^DataLoss.*/data/lost/1 \(creation\)' unpublish two
succeeds unpublish two
expect_soon 0 clients_of_node
