# The CSI driver deletes volumes at every feature level, and has snapshots from level 7 on.
# Full only: it starts a cluster for each level.
# shellcheck source=test/lib/containers/csi_snapshots.sh
. "$ROOT/test/lib/containers/csi_snapshots.sh"

at_level() {
  WORK=$WORK/level$1 cluster=$WORK/cluster mnt=$WORK/mnt node=$WORK/node pods=$node/pods store=$mnt/kubernetes
  up_options=(--feature-level "$1")
  mkdir "$WORK"
  start_cluster 1
  start_driver
  succeeds create a 8
  mkdir "$(data_of a)/set"
  echo text >"$(data_of a)/set/file"
  if (($1 < 7)); then
    refused '^FailedPrecondition.*feature level 7' snapshot a one
    refused '^FailedPrecondition.*feature level 7' clone a b 8
  else
    "$tfs" snapshot create "$(data_of a)/set" inner >/dev/null
    succeeds snapshot a one
  fi
  chattr +i "$(data_of a)"/set{/file,}
  succeeds delete "$(id_of a)"
  if (($1 >= 7)); then
    succeeds restore one b 8
    expect text cat "$(data_of b)/set/file"
    succeeds delete_snapshot one
    succeeds delete "$(id_of b)"
  fi
  store_is_empty
}

(at_level 6)
(at_level 7)
