# shellcheck shell=bash
# A Kubernetes cluster in the test host "node". Source this after test/cluster/lib.sh.
#
# start_kubernetes             Boots the host, and returns when the node is ready.
# node COMMAND...              Runs a command in the host, with the programs of Kubernetes. kubectl and helm do so too.
# add_image NAME FILE...       Makes an image of busybox and these programs, with their libraries. The first is its entry point.
# remove_image NAME            Deletes the image and its files, as the kubelet does when the disk is full.
# eventually COMMAND...        Polls for up to five minutes.
#
# The host reaches no registry, so a test adds every image that its pods name.
: "${WORK:?}" "${ROOT:?}"
"$ROOT/tools/dev/provide_kubernetes" || { [ $? = 77 ] && skip "micromamba is not installed"; }
# shellcheck source=test/lib/containers/hosts.sh
. "$ROOT/test/lib/containers/hosts.sh"

kubernetes=/var/cache/trainfs/kubernetes sidecars=/var/cache/trainfs/csi-sidecars
busybox=$(find $kubernetes/debian -type f -path '*/bin/busybox')

node() {
  on node env KUBECONFIG=/etc/kubernetes/super-admin.conf \
    PATH=$kubernetes/conda/bin:$kubernetes/debian/usr/bin:$kubernetes/debian/usr/sbin:$sidecars:/usr/sbin:/usr/bin:/sbin:/bin "$@"
}
kubectl() { node kubectl "$@"; }
helm() { node helm "$@"; }

# Unlike until_true it polls slowly, because each kubectl costs much CPU time.
eventually() {
  local end=$((SECONDS + 300))
  until "$@"; do
    [ $SECONDS -lt $end ] || fail "not within its time: $*"
    sleep 1
  done
}

start_kubernetes() {
  local snapshot_api
  snapshot_api=$("$ROOT/deploy/go" -C "$ROOT/test/cluster/kubernetes/sidecars" list -m -f '{{.Dir}}' \
    github.com/kubernetes-csi/external-snapshotter/client/v8)
  for directory in $kubernetes $sidecars "$snapshot_api"; do share_with_hosts "$directory"; done
  add_host node
  boot_host node
  trap end_kubernetes EXIT
  node env CNI_PATH=$kubernetes/debian/usr/lib/cni SNAPSHOT_CRDS="$snapshot_api/config/crd" \
    bash "$ROOT/test/lib/containers/kubernetes_node.sh" "$(host_address node)"
  printf '#!/bin/sh\nexec sleep 2147483647\n' >"$WORK/pause"
  chmod 755 "$WORK/pause"
  add_image localhost/pause:1 "$WORK/pause"
  kubectl wait --for create --timeout 300s serviceaccount/default node/node >/dev/null
  kubectl wait --for condition=Ready --timeout 300s node/node >/dev/null
}

end_kubernetes() {
  local status=$?
  if [ $status != 0 ]; then
    kubectl get --request-timeout 20s --all-namespaces pods,pvc,pv,volumesnapshots || true
    kubectl events --request-timeout 20s --all-namespaces --types Warning | grep -v MissingClusterDNS | tail -n 20 || true
    echo "The logs of Kubernetes and of its pods are in $hosts/node/var/log."
  fi
  end_hosts
  exit $status
}

remove_image() {
  local digest
  digest=$(node ctr -n k8s.io images list "name==$1" | awk 'NR == 2 { print $3 }')
  node ctr -n k8s.io images list --quiet "target.digest==$digest" | node xargs ctr -n k8s.io images remove --sync >/dev/null
}

add_image() {
  local image=$WORK/image program
  mkdir -p "$image"/root/{bin,usr/bin,etc}
  cp "$busybox" "$image/root/bin/"
  "$busybox" --list | grep -vx busybox | sed "s|^|$image/root/bin/|" | xargs -n 1 ln -s busybox
  for program in "${@:2}"; do
    cp "$program" "$image/root/usr/bin/"
    { ldd "$program" 2>/dev/null || true; } | sed -nE 's|^[^/]*(/.*) \(0x.*|\1|p' | xargs -r cp -L --parents -t "$image/root"
  done
  tar -C "$image/root" -cf "$image/layer.tar" .
  cat >"$image/config.json" <<END
{"os": "linux", "architecture": "$(dpkg --print-architecture)",
 "config": {"Env": ["PATH=/usr/bin:/bin"], "Entrypoint": [${2:+\"/usr/bin/${2##*/}\"}]},
 "rootfs": {"type": "layers", "diff_ids": ["sha256:$(sha256sum <"$image/layer.tar" | cut -d ' ' -f 1)"]}}
END
  echo "[{\"Config\": \"config.json\", \"RepoTags\": [\"$1\"], \"Layers\": [\"layer.tar\"]}]" >"$image/manifest.json"
  tar -C "$image" -c manifest.json config.json layer.tar | node ctr -n k8s.io images import - >/dev/null
  rm -r "$image"
}
