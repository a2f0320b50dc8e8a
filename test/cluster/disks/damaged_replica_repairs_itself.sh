# An MDT replica with a damaged store or log serves nothing wrong, loses nothing, and repairs itself.
# Sanitized: it takes down a running MDT and starts it again in one process.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/faults/mdt_faults.sh
. "$ROOT/test/lib/faults/mdt_faults.sh"
cluster_without copies manager write-behind # Only the MDSs fail, and each mkdir must be acknowledged.
start_cluster 1
# A large value has its own pages, which nothing else reads.
value=$(printf 'precious%05000d' 0)
touch "$mnt/file"
setfattr -n user.kept -v "$value" "$mnt/file"
value_is_right() {
  minicluster remount "$mnt"
  expect "$value" timeout "$(scaled 60)" getfattr --absolute-names --only-values -n user.kept "$mnt/file"
}
await_healthy

# In some rounds mds2 misses a step of the scrub, because it starts after a change of the leader.
for round in $(seq "$(by_form 1 12)"); do
  echo "-- the leader meets a bad page while another replica is down"
  minicluster stop mds0
  rot precious "$cluster/mds0/mdt/data.mdb"
  minicluster start mds0
  make_leader mds0
  minicluster stop mds2
  value_is_right
  expect_soon "$round" repairs_of mds0

  echo "-- the damage is older than the checksums"
  make_leader mds1 # The log of mds0 begins at its repair, so mds2 would catch up by copying its store.
  rot precious "$cluster/mds2/mdt/data.mdb"
  rm "$cluster/mds2/mdt/data.sums"
  minicluster start mds2
  await_healthy
  "$tfs" fsck "$mnt" || true # The scrub may have been faster.
  expect_soon "$round" repairs_of mds2
  expect "$round" count_lines "corrupt: its records differ from those of the majority" "$cluster/log/mds2.log"
done
make_leader mds2
value_is_right

echo "-- a log record rots, and its only other copy is down"
minicluster stop mds0
pids=("$(minicluster pid mds1)" "$(minicluster pid mds2)")
mkdir "$mnt/acknowledged"
kill -STOP "${pids[@]}"
for name in mds1 mds2; do minicluster kill $name; done
rot acknowledged "$cluster"/mds1/mdt/log/*
rot TCKP "$cluster/mds1/mdt/checkpoint" # A checkpoint may have covered the record.
for name in mds0 mds1; do minicluster start $name; done
until_true 60 health_says 'checkpoint is corrupt.*waiting for the other replicas'
minicluster start mds2
await_healthy
make_leader mds1
value_is_right
test -d "$mnt/acknowledged"
