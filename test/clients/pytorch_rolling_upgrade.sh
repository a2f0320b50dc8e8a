# The quickstart's training goes on through a rolling upgrade from the first release: on an old mount while the
# servers are replaced, and on a new mount while the feature level rises.
# Full only: it builds and runs the first release
# Release: 896d7b4
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # The first release creates the cluster.
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
/usr/bin/python3 -c "import torch, tqdm" 2>/dev/null || skip "there is no python3-torch or python3-tqdm"
need_release 896d7b4

up_options=(--mds 3)
old start_cluster 2
mkdir "$mnt/corpus"
"$tfs" setstripe -c -1 -S 64K "$mnt/corpus"
cp -rL /usr/lib/python3/dist-packages/tqdm /usr/share/common-licenses /usr/bin/python3 "$mnt/corpus/"

# train_during COMMAND...: runs the command once the first step has begun, and repeats the training until it is done.
train_during() {
  local training
  rm -f finished
  : >training
  while [ ! -e finished ]; do
    /usr/bin/python3 "$ROOT/tools/dev/quickstart_train.py" "$mnt" --steps 100 >>training 2>&1 || fail "$(cat training)"
  done &
  training=$!
  at_exit+=("touch $WORK/finished")
  until_true 120 grep -q "training:" training
  "$@"
  touch finished
  wait $training || fail "the training failed during: $*"
  grep -a "reloaded and verified" training
}

train_during roll new mds0 mds1 mds2 ost0 ost1
fails_with "$mnt supports only feature level 0" "$tfs" upgrade "$mnt"
minicluster remount "$mnt"
train_during "$tfs" upgrade "$mnt"
until_true 60 levels_are "$newest"
"$tfs" fsck "$mnt"
