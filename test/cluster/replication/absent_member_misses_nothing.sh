# Truncations and removals that a member missed do not come undone when it returns, whether it was the head or not.
# Full only: it waits for leases to end and for objects to settle.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
start_racks 3
for absent in 0 1; do
  echo "-- without ost$absent"
  for name in shorter regrown emptied removed; do
    "$tfs" setstripe -i 0 "$mnt/$name"
    put_at 0 2M $name
  done
  await_settled
  minicluster kill ost$absent
  for top in "$mnt" "$WORK/model"; do
    truncate -s 100001 "$top/shorter" "$top/regrown"
    truncate -s 2M "$top/regrown"
    : >"$top/emptied"
    rm "$top/removed"
  done
  put 100K brief
  rm "$mnt/brief" "$WORK/model/brief"
  minicluster start ost$absent
  await_healthy
  await_settled
  await_equal_replicas 3

  # Only the member that was absent can answer.
  others=("ost$((1 - absent))" ost2)
  for name in "${others[@]}"; do minicluster kill "$name"; done
  all_reads_back
  for name in "${others[@]}"; do minicluster start "$name"; done
  await_healthy

  minicluster kill ost$absent
  rm "$mnt"/{shorter,regrown,emptied} "$WORK"/model/*
  is_empty() { [ -z "$(find "$cluster/ost2/objects" -type f)" ]; }
  until_true 90 is_empty
  minicluster start ost$absent
  await_healthy
  until_true 90 no_objects
done
