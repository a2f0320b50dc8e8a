# Random writes, appends, truncations, renames, locks and reads on two mounts match a model, while their clients are
# restarted and killed at random. The second mount behaves as on a kernel that cannot resend requests.
# Old kernel: it really cannot resend them.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/side_by_side.sh
. "$ROOT/test/lib/harness/side_by_side.sh"
seeded

check() { # VARIANT
  local a=$WORK/a b=$WORK/b restarts crashes layout=(-c 2 -S 64K)
  restarts=$(by_form 2 12) crashes=$(by_form 2 16)
  case $1 in
    copies) layout=(--copies 2 -c 1) ;;
    single) cluster_without all ;; # One copy and short-circuit reads take other paths.
    progressive) layout=(-E 64K -L mdt -E -1 -c 2 -S 64K) ;;
    buffers) mount_options=writeback,async_dirops ;;
  esac
  start_cluster 2 "$a"
  TRAINFS_HIDE_RESEND=1 minicluster mount "$b" -o "$mount_options" >/dev/null
  "$tfs" setstripe "${layout[@]}" "$a"
  python3 -m restart_model "$a" "$b" "$seed" "$restarts" "$crashes"
  evicted_nobody
}
for variant in $(by_form striped "striped copies single progressive buffers"); do
  side_by_side check "$variant"
  seed=$((seed + 1)) # Its parity chooses the kind of lock.
done
