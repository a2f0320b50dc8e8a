# One OST at a time gets a random fault in its index or in an object file while a job runs. No reply is wrong, nothing is lost,
# and the replicas become equal again. TRAINFS_OST_FAULTS sets the number of faults; 70 try each fault on each kind of file.
# Time limit: 1800 s
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/replication.sh
. "$ROOT/test/lib/harness/replication.sh"
cluster_without mds-replicas manager # Only the OSSs fail.
start_racks 3 "$mnt" "$WORK/reader"
seeded

# Each OST stores every object, and is the head for a third of them.
mkdir "$mnt"/{any,head0,head1,head2}
"$tfs" setstripe --copies 3 -c 1 "$mnt/any"
for head in 0 1 2; do
  until_true 60 "$tfs" setstripe --copies 3 -c 1 -i $head "$mnt/head$head/0" # It waits for such a chain.
  "$tfs" setstripe --copies 3 -c 1 -i $head "$mnt/head$head"
done

python3 -m checked_objects "$mnt" "$WORK/reader" "$cluster" "$seed" &
job=$!
at_exit+=("touch $WORK/stop")
has_done() {
  kill -0 $job || fail "the job has failed"
  [ ! -e "$1" ]
}
job_must() { # change|read|compare
  touch "$1"
  until_true 180 has_done "$1"
}
# A scrub can fail while the OSS reopens its target, and fsck while the job changes a file.
succeeds() { "$tfs" "$@" "$mnt" >output 2>&1 || { cat output; sleep 1; false; }; }

"$tfs" scrub start --wait "$mnt" # It creates index/scrub.
job_must compare
endings=(stop kill)
for round in $(seq "${TRAINFS_OST_FAULTS:-$(by_form 2 20)}"); do
  index=$((RANDOM % 3)) ending=${endings[RANDOM % 2]} fault_seed=$RANDOM
  victim=ost$index
  read -r file fault < <(python3 -m disk_damage choose ost "$seed" "$round")
  freeze $victim
  python3 -m disk_damage copy "$cluster/$victim" image
  thaw
  job_must change
  # Once these changes have settled, no mark on another OST shows what the image lacks.
  if [ "$fault" = old-image ] && ((RANDOM % 3)); then sleep 7; fi
  minicluster "$ending" $victim
  damage=$(python3 -m disk_damage damage "$cluster/$victim" image "$file" "$fault" "$fault_seed")
  echo "round $round at $SECONDS s, $ending $victim: $damage"
  minicluster start $victim
  # In the other rounds, the scrub is likely to meet the fault first.
  ((RANDOM % 2)) || job_must read
  await_healthy
  until_true 120 succeeds scrub start --wait $index
  await_healthy
  job_must compare
  until_true 60 succeeds fsck
done
job_must read
job_must compare
touch stop
wait $job
await_equal_replicas 3
echo "$(count_lines "rebuilt the damaged index" <(cat "$cluster"/log/ost*.log)) rebuilt indexes"
echo "$(count_lines "registers without its latest data" <(mds_log)) registrations without the latest data"
