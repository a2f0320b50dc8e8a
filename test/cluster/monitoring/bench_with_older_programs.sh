# During a rolling upgrade, tfs bench prints what it can ensure, and says what an older OSS or client keeps it from measuring.
# Full only: it needs an older release
# Release: 7139e2c
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # The older release formats and starts it.
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
# shellcheck source=test/lib/harness/bench.sh
. "$ROOT/test/lib/harness/bench.sh"
need_release 7139e2c
old start_cluster 2

bench "$mnt"
shows "not errors and not disks['osts']" "any('client is too old' in note for note in notes)" \
  "mount['write_bytes_per_second'] and not mount['read_is_cold'] and mount['small_stats_per_second'] is None"

minicluster mount "$WORK/new"
bench "$WORK/new"
is_complete
shows "not mount['read_is_cold']" "len(disks['osts']) == 2" \
  "all(ost['write_bytes_per_second'] and ost['read_bytes_per_second'] is None for ost in disks['osts'])" \
  "any('OSS is too old' in note for note in notes)"
expect "" ls -A "$mnt"
