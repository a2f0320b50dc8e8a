# The parameter write-behind: at a quota or a full disk, write() itself fails and nothing acknowledged is lost. If another
# program takes the granted space, fsync and close report that.
# Full only: it fills the disks of two clusters.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/side_by_side.sh
. "$ROOT/test/lib/harness/side_by_side.sh"
# shellcheck source=test/lib/harness/rebalancing.sh
. "$ROOT/test/lib/harness/rebalancing.sh"

# shellcheck disable=SC2317 # It is called by name.
check() { # COPIES
  local mounts=("$WORK"/{a,b,c})
  cluster_without manager # It would move files off the full OSTs.
  [ "$1" = 3 ] || cluster_without copies
  # shellcheck disable=SC2046 # One word for each OST.
  small_osts 512 $(seq 0 $(($1 - 1)))
  up_options=(--write-behind)
  mount_options=root_quota
  start_cluster "$1" "${mounts[@]}"
  until_true 60 caching "$WORK/a"
  [ "$1" = 3 ] || python3 -m write_behind refused "$WORK/a" "$cluster/ost0"

  mkdir "$WORK/a/limited"
  "$tfs" project -p 7 -s "$WORK/a/limited"
  "$tfs" setquota -p 7 -B 30M "$WORK/a"
  python3 -m write_behind fill EDQUOT "${mounts[@]/%//limited}"
  python3 -m write_behind fill ENOSPC "${mounts[@]}"
}
side_by_side check 1 3
