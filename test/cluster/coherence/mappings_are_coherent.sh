# Shared mappings on one node and on two: stores and writes are kept, growth is seen, and nothing hangs.
# Old kernel: before Linux 6.6 only handles that use the page cache can be mapped.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
seeded
body() {
  start_cluster 2 "$WORK/a" "$WORK/b"
  "$tfs" setstripe -c 2 -S 64K "$WORK/a"
  python3 "$ROOT/test/lib/workloads/mappings.py" "$WORK/a" "$WORK/b" "$(by_form 0.5 8)" "$seed"
  evicted_nobody
}
if [ "$TRAINFS_FORM" = full ]; then both_transports body; else body; fi
