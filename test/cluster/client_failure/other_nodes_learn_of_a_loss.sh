# A client is evicted with queued changes in three trees. The rename of each fails exactly once, also on another node and
# across MDTs. Health shows the loss, also after a restart of the MDS and after the unmount.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
. "$ROOT/test/lib/harness/monitoring.sh"
cluster_keeps write-behind
cluster_without mds-replicas copies manager # Its workload stops the only MDS of an MDT.
writer=$WORK/writer other=$WORK/other
up_options=(--mdts 2)
start_cluster 1 "$writer" "$other"
for top in top.tmp own.tmp runs; do "$tfs" mkdir -i 1 "$other/$top"; done
mkdir "$other"/runs/{step,unrelated}.tmp
reports() { # KIND TEXT
  holds "any(f['kind'] == '$1' and f['target'].endswith('$writer') and '$2' in f['cause'] for f in j[0]['findings'])" \
    "$tfs" health --json "$other"
}

mkfifo go
python3 -m async_dirops queue_changes "$(minicluster pid mdt1)" "$writer"/{runs/step,top,own}.tmp/rank0 \
  "$writer/runs/step.tmp/rank1" <go >said &
job=$!
exec 3>go
until_true 120 grep -q queued said
freeze client0
# The batches in its sockets go with it.
minicluster kill mdt1
minicluster start mdt1

for tree in "$other/top" "$other/runs/step"; do
  fails_with "Input/output error" python3 -c 'import shutil, sys; shutil.move(*sys.argv[1:])' "$tree.tmp" "$tree"
  [ ! -e "$tree" ] || fail "a copy has published $tree"
  mv "$tree.tmp" "$tree"
done
mv "$other"/runs/unrelated{.tmp,}
expect 2 count_lines "fails once with EIO" "$cluster/log/mdt1.log"
until_true 60 reports changes_unconfirmed /runs/step/rank1

thaw
echo >&3
wait $job
fails_with "Input/output error" python3 -c 'import os, sys; os.rename(*sys.argv[1:])' "$writer"/own{.tmp,}
mv "$writer"/own{.tmp,}
until_true 60 reports changes_lost /rank
"$tfs" health --wait 60 "$other"
rm -r "$other"/{top,own,runs}
! reports changes_unconfirmed "" || fail "health names directories that are gone"

restart mds0
[ "$TRAINFS_FORM" = short ] || until_true 60 reports changes_lost /rank
mkdir "$writer/reconnected"
fails_with "lost before unmount" minicluster stop client0 # No call of this mount has failed for the other trees.
until_true 60 reports changes_lost /rank
