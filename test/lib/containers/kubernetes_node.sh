# kubernetes_node.sh ADDRESS: starts a Kubernetes cluster of one node, in a test host of hosts.sh. kubernetes.sh runs it.
# Each program logs to /var/log/NAME.log. There is no kube-proxy and no DNS.
set -euo pipefail
[ -e /etc/trainfs-test-node ] || { echo "$0 runs only in a test host" >&2 && exit 1; }
address=$1 config=/etc/kubernetes pki=/etc/kubernetes/pki

run() { # PROGRAM ARGUMENT...
  systemd-run --quiet --unit "$1" -p Delegate=yes -p "StandardOutput=append:/var/log/$1.log" -E PATH "$(command -v "$1")" "${@:2}"
}

make_certificates() {
  # With a version, kubeadm does not look for the latest one.
  cat >/run/kubeadm.yaml <<END
apiVersion: kubeadm.k8s.io/v1beta4
kind: InitConfiguration
localAPIEndpoint: {advertiseAddress: $address, bindPort: 443}
nodeRegistration: {criSocket: "unix:///run/containerd/containerd.sock"}
---
apiVersion: kubeadm.k8s.io/v1beta4
kind: ClusterConfiguration
kubernetesVersion: $(kubeadm version -o short | grep -oE '^v[0-9.]+')
encryptionAlgorithm: ECDSA-P256
networking: {serviceSubnet: 10.96.0.0/24}
END
  kubeadm init phase certs all --config /run/kubeadm.yaml >/dev/null
  kubeadm init phase kubeconfig all --config /run/kubeadm.yaml >/dev/null
}

start_containerd() {
  mkdir -p /etc/containerd /etc/cni/net.d
  # The host may have no cgroup controllers. Containers still get cgroups, but no limits.
  cat >/etc/containerd/config.toml <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt", "io.containerd.snapshotter.v1.aufs"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "localhost/pause:1"
restrict_oom_score_adj = true
disable_apparmor = true
disable_cgroup = true
[plugins."io.containerd.grpc.v1.cri".cni]
bin_dir = "$CNI_PATH"
END
  cat >/etc/cni/net.d/10-pods.conflist <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [
  {"type": "bridge", "bridge": "cni0", "isGateway": true, "ipam": {"type": "host-local", "subnet": "10.88.0.0/24"}}]}
END
  run containerd
}

start_control_plane() {
  ip address add 10.96.0.1/32 dev lo # The address of the service "kubernetes".
  run etcd --data-dir /run/etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379
  run kube-apiserver --etcd-servers=http://127.0.0.1:2379 --advertise-address="$address" --secure-port=443 \
    --service-cluster-ip-range=10.96.0.0/24 --allow-privileged --authorization-mode=Node,RBAC --client-ca-file=$pki/ca.crt \
    --tls-cert-file=$pki/apiserver.crt --tls-private-key-file=$pki/apiserver.key --service-account-key-file=$pki/sa.pub \
    --service-account-signing-key-file=$pki/sa.key --service-account-issuer=https://kubernetes.default.svc \
    --kubelet-client-certificate=$pki/apiserver-kubelet-client.crt --kubelet-client-key=$pki/apiserver-kubelet-client.key \
    --kubelet-preferred-address-types=InternalIP
  until kubectl get --raw /readyz >/dev/null 2>&1; do
    systemctl --quiet is-active kube-apiserver
    sleep 1
  done
  kubectl create clusterrolebinding admins --clusterrole=cluster-admin --group=kubeadm:cluster-admins >/dev/null
  run kube-controller-manager --kubeconfig=$config/controller-manager.conf --use-service-account-credentials \
    --service-account-private-key-file=$pki/sa.key --root-ca-file=$pki/ca.crt --leader-elect=false --secure-port=0
  run kube-scheduler --kubeconfig=$config/scheduler.conf --leader-elect=false --secure-port=0
}

# The kubelet exits unless these have its values, and they belong to the whole machine. So it sees files in their place.
hide_sysctls() {
  local setting file
  for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1 \
    kernel/keys/root_maxkeys=1000000 kernel/keys/root_maxbytes=25000000; do
    file=$(mktemp -p /run)
    echo "${setting#*=}" >"$file"
    mount --bind "$file" "/proc/sys/${setting%=*}"
  done
}

start_kubelet() {
  [ -e /dev/kmsg ] || ln -s null /dev/kmsg # The kubelet looks for OOM kills there.
  cat >$config/kubelet.yaml <<END
apiVersion: kubelet.config.k8s.io/v1beta1
kind: KubeletConfiguration
authentication: {x509: {clientCAFile: $pki/ca.crt}}
protectKernelDefaults: true
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
makeIPTablesUtilChains: false
oomScoreAdj: 0
imageGCHighThresholdPercent: 100
evictionHard: {nodefs.available: "0%"}
volumePluginDir: /var/lib/kubelet/flex
syncFrequency: 10s
volumeStatsAggPeriod: 10s
featureGates: {CSIVolumeHealth: true}
END
  run kubelet --config=$config/kubelet.yaml --kubeconfig=$config/kubelet.conf --node-ip="$address"
}

# A cluster has one snapshot controller for all drivers, so the chart does not install it.
start_snapshot_controller() {
  cat "$SNAPSHOT_CRDS"/snapshot.*.yaml | kubectl create -f - >/dev/null
  kubectl wait --for condition=Established --timeout 120s crd --all >/dev/null
  run snapshot-controller --kubeconfig="$KUBECONFIG"
}

# The kubelet has no statistics unless it knows the device of these directories, and the host has no node for a disk.
for directory in /var/lib/{kubelet,containerd}; do mount --mkdir -t tmpfs tmpfs "$directory"; done
make_certificates
start_containerd
start_control_plane
hide_sysctls
start_kubelet
start_snapshot_controller
