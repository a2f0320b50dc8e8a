# The CSI driver passes csi-sanity, the conformance suite of the Kubernetes project. The full form also runs it with keys.
# shellcheck source=test/lib/harness/csi.sh
. "$ROOT/test/lib/harness/csi.sh"
sanity=$(go tool -n csi-sanity)

secret() { # NAME KEY_FILE
  printf '%s:\n  key: |\n' "$1"
  sed 's/^/    /' "$2"
}

run_sanity() { # [--auth]
  WORK=$WORK/run${1:-} cluster=$WORK/cluster mnt=$WORK/mnt node=$WORK/node pods=$node/pods up_options=("$@")
  mkdir "$WORK"
  start_cluster 2
  start_driver
  echo 'stripeCount: "2"' >"$WORK/parameters.yaml"
  echo '{}' >"$WORK/secrets.yaml"
  if (($# > 0)); then
    for name in CreateVolume DeleteVolume ControllerExpandVolume ControllerValidateVolumeCapabilities \
      CreateSnapshot DeleteSnapshot ListSnapshots; do
      secret "${name}Secret" "$cluster/keys/admin.key"
    done >"$WORK/secrets.yaml"
    secret NodePublishVolumeSecret "$cluster/keys/client.key" >>"$WORK/secrets.yaml"
  fi
  # The short form leaves out snapshots and clones, which take most of the time.
  "$sanity" --ginkgo.skip "$(by_form '[Ss]napshot|source volume' '^$')" --ginkgo.no-color --ginkgo.seed "$seed" \
    --csi.endpoint "unix://$WORK/node.sock" --csi.controllerendpoint "unix://$WORK/controller.sock" \
    --csi.mountdir "$pods/target" --csi.stagingdir "$pods/staging" \
    --csi.testvolumeparameters "$WORK/parameters.yaml" --csi.secrets "$WORK/secrets.yaml" | tee "$WORK/report"
  # The suite skips what a driver does not claim to support, so a lost capability would pass unnoticed.
  passed=$(sed -nE 's/^SUCCESS! -- ([0-9]+) Passed.*/\1/p' "$WORK/report")
  [ "$passed" -ge "$(by_form 37 56)" ] || fail "only $passed specifications ran"
  expect "" find "$mnt/kubernetes" -mindepth 2
  expect_soon 0 clients_of_node
}

seeded
(run_sanity)
[ "$TRAINFS_FORM" = short ] || (run_sanity --auth)
