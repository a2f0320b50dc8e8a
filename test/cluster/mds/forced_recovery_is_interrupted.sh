# trainfs-mds --force-new-cluster is killed at one flush after another. The same command then completes the recovery.
# Full only: it needs strace, and starts the server twice for each flush
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # It interrupts the flushes of one of two replicas.
# shellcheck source=test/lib/harness/procedures.sh
. "$ROOT/test/lib/harness/procedures.sh"
command -v strace >/dev/null || skip "strace is not installed"
up_options=(--mds 2) # so both replicas have every acknowledged operation
start_cluster 1
at=$(address mds0)
force=(trainfs-mds --force-new-cluster "--listen=$at" "$cluster/mds0")

touch "$mnt"/file{1..20}
halt KILL mds0 mds1
mv "$cluster/mds0" "$WORK/survivor"

interruptions=0
for ((flush = 1; ; flush++)); do
  cp -a "$WORK/survivor" "$WORK/attempt"
  # strace counts the calls of each thread. If the main thread makes too few, the server fails to listen.
  strace -o /dev/null -e trace=fdatasync -e "inject=fdatasync:signal=KILL:when=$flush" \
    trainfs-mds --force-new-cluster "--listen=$(address ost0)" "$WORK/attempt" 2>"$WORK/said" && fail "the server succeeded"
  # A complete run is not served. A repeated one is 16 generations ahead of the clock, so the mount would refuse it.
  [ $? = 137 ] || break
  interruptions=$flush
  rm -rf "${cluster:?}/mds0"
  mv "$WORK/attempt" "$cluster/mds0"
  serve mds0 "${force[@]}"
  expect_soon 20 sh -c "ls '$mnt' | grep -c file"
  until_true 60 mkdir -p "$mnt/round$flush" # the mount may not have noticed its eviction yet
  halt TERM mds0
  trainfs-mds --check "$cluster/mds0" >/dev/null || fail "inconsistent after a kill at flush $flush"
done
[ $interruptions -ge 9 ] || fail "only $interruptions runs were interrupted"
serve mds0 "${force[@]}"
