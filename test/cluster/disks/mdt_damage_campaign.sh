# One MDT replica at a time gets a random fault in one of its files while a job runs. No reply is wrong, nothing is lost, and
# the replicas become equal again. TRAINFS_MDT_FAULTS sets the number of faults.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/faults/mdt_faults.sh
. "$ROOT/test/lib/faults/mdt_faults.sh"
cluster_without copies manager # Only the MDSs fail.
start_cluster 1 "$mnt" "$WORK/reader"
seeded
"$tfs" setstripe -E 64K -L mdt -E -1 "$mnt"

# The job rewrites small files on the MDT through one mount, and checks all of them through the other.
python3 - "$mnt" "$WORK/reader" "$seed" <<'END' &
import os, pathlib, random, sys, time
writer, reader = map(pathlib.Path, sys.argv[1:3])
random.seed(sys.argv[3])
model = {}
while not os.path.exists("stop"):
    name = str(random.randrange(100))
    model[name] = random.randbytes(random.randrange(6000))
    with open(writer / name, "wb", buffering=0) as file:
        file.write(model[name])
        os.fsync(file.fileno())
    is_asked = os.path.exists("check")
    assert sorted(os.listdir(reader)) == sorted(model)
    for name in model if is_asked else random.choices(list(model), k=2):
        assert (reader / name).read_bytes() == model[name], name
    if is_asked:
        os.unlink("check")
    time.sleep(0.05)
END
job=$!
at_exit+=("touch $WORK/stop")
has_checked() {
  kill -0 $job || fail "the job has failed"
  [ ! -e check ]
}
job_checks_all() {
  touch check
  until_true 60 has_checked
}
is_consistent() { "$tfs" fsck "$mnt" >checked 2>&1; }

endings=(stop kill)
for round in $(seq "${TRAINFS_MDT_FAULTS:-$(by_form 2 20)}"); do
  victim=mds$((RANDOM % 3)) fault_seed=$RANDOM
  store=$cluster/$victim/mdt
  freeze $victim
  python3 -m disk_damage copy "$store" image
  thaw
  ((RANDOM % 2)) || make_leader $victim
  job_checks_all
  minicluster "${endings[RANDOM % 2]}" $victim
  read -r file fault < <(python3 -m disk_damage choose mdt "$seed" "$round")
  fault=$(python3 -m disk_damage damage "$store" image "$file" "$fault" "$fault_seed")
  echo "round $round, $victim: $fault"
  minicluster start $victim
  make_leader $victim
  job_checks_all
  until_true 60 is_consistent
  await_healthy
done
touch stop
wait $job
echo "$(count_lines "replaced the damaged metadata" <(mds_log)) repairs"
