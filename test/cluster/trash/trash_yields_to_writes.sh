# One user removes a dataset. Another writes and removes checkpoints on another MDT, for several times the capacity, and
# partly while an OST is down. The trash fills and is purged, no write fails, and the dataset can still be restored. In the
# full form, the copies of that OST are rebuilt into space that the trash had.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
short_form_without mds-replicas manager # More servers would slow the short form down.
# shellcheck source=test/lib/harness/as_user.sh
. "$ROOT/test/lib/harness/as_user.sh"
# shellcheck source=test/lib/harness/trash.sh
. "$ROOT/test/lib/harness/trash.sh"
# shellcheck source=test/lib/harness/rebalancing.sh
. "$ROOT/test/lib/harness/rebalancing.sh"
cluster_has copies || skip "writes need copies while an OST is down"
osts=$(by_form 3 6) ost_mib=$(by_form 128 256)
capacity_mib=$((osts * ost_mib / 3))
checkpoint_mib=$((capacity_mib / 16)) checkpoints=$((16 * $(by_form 2 5)))
keep_in_memory "$cluster"
mapfile -t indices < <(seq 0 $((osts - 1)))
small_osts "$ost_mib" "${indices[@]}"
up_options=(--mdts 2 --ost-term 5)
start_with_trash "$osts"
await_osts_of_mdt1 "${indices[@]}"
await_healthy
dataset=$mnt/data/set run=$mnt/run
"$tfs" mkdir -i 0 "$mnt/data"
"$tfs" mkdir -i 1 "$run"
chown 2001 "$mnt/data"
chown 2002 "$run"

write_files "$dataset" 16 $((capacity_mib * 1024 / 32 / 16))
chown -R 2001 "$dataset"
as_user rm -r "$dataset"

# The job has two ranks, and keeps its last two checkpoints.
as_job() { setpriv --reuid=2002 --regid=2002 --clear-groups "$@"; }
head -c $((checkpoint_mib / 2))M /dev/urandom >shard
chmod 644 shard
step=0
train_until() { # STEP
  local rank pid pids
  while ((step < $1)); do
    step=$((step + 1)) pids=()
    as_job mkdir "$run/$step"
    for rank in 0 1; do
      as_job dd if=shard of="$run/$step/$rank" bs=1M conv=fsync status=none &
      pids+=($!)
    done
    for pid in "${pids[@]}"; do wait "$pid" || fail "checkpoint $step could not be saved"; done
    as_job rm -rf "$run/$((step - 2))"
  done
}
count_kept() { removals id "$run" | wc -l; }

echo "-- the trash fills"
train_until 6
expect 4 count_kept
train_until $((checkpoints / 2))

echo "-- an OST is down"
minicluster kill ost2
if [ "$TRAINFS_FORM" = full ]; then
  "$tfs" set_param rebuild-after=1 "$mnt"
  is_rebuilt() { grep -qE 'OSTs up: 5 of 6.*healthy chains: ([0-9]+) of \1\)' <("$tfs" health "$mnt"); }
  until_true 180 is_rebuilt
fi
train_until $((checkpoints * 7 / 8))

echo "-- it returns"
minicluster start ost2
train_until "$checkpoints"
await_healthy
for saved in "$run"/*/*; do cmp shard "$saved"; done

echo "-- the job has lost its oldest checkpoints, and the other user nothing"
kept=$(count_kept)
echo "the trash has $kept of $((checkpoints - 2)) checkpoints"
expect "" entries "$run/1/0"
trash_tfs=user_tfs expect "0 16 1" outcome restore "$dataset"
expect "0 2 1" outcome restore "$run/$((checkpoints - 2))"
minicluster remount "$mnt"
files_are_intact
cmp shard "$run/$((checkpoints - 2))/1"
await_equal_replicas 3
fsck_is_clean
