# An epoch fetches its dataset about once, and on a slow link no batch waits for data that it does not need.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
in_own_network "$0"
# shellcheck source=test/lib/harness/library.sh
. "$ROOT/test/lib/harness/library.sh"
/usr/bin/python3 -c 'import importlib.util as each; assert each.find_spec("torch")' || skip "there is no python3-torch"
cluster_without mds-replicas copies manager # The link should carry only the reads.
start_cluster 1 "$WORK/writer" "$WORK/a" "$WORK/b"
FILE_MIB=$(by_form 16 160) /usr/bin/python3 "$ROOT/test/clients/loader_reads.py" "$WORK/writer" "$WORK/a" "$WORK/b"
