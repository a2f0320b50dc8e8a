# shellcheck shell=bash
# Part of tools/deps: the programs of a Kubernetes node, for test/lib/containers/kubernetes.sh. Debian has no Kubernetes
# servers, so those come from conda-forge. Debian's packages are only unpacked, because containerd's would start a service.

readonly KUBERNETES_CACHE=/var/cache/trainfs/kubernetes
readonly KUBERNETES_CONDA=(kubernetes-{server,node,client}"=1.34.3" "etcd=3.4.16" "kubernetes-helm=4.2.0")
readonly KUBERNETES_DEBIAN=(containerd runc containernetworking-plugins busybox-static)
KUBERNETES=no # whether this run wants them

kubernetes_contents() { echo "${KUBERNETES_CONDA[*]} ${KUBERNETES_DEBIAN[*]} $(release_codename)"; }

missing_kubernetes() {
  [[ $KUBERNETES == no || $(cat "$KUBERNETES_CACHE/contents" 2>/dev/null) == "$(kubernetes_contents)" ]] ||
    echo "Kubernetes in $KUBERNETES_CACHE"
}

install_kubernetes() {
  [[ -n $(missing_kubernetes) ]] || return 0
  ((EUID == 0)) || die "writing to $KUBERNETES_CACHE requires root; run tools/deps as root"
  command -v micromamba >/dev/null || die "--kubernetes needs micromamba to get Kubernetes from conda-forge; install it into PATH"
  rm -rf "$KUBERNETES_CACHE"
  mkdir -p "$KUBERNETES_CACHE/downloads"
  step "downloading Kubernetes from conda-forge" micromamba create --yes --root-prefix "$KUBERNETES_CACHE/downloads" \
    --prefix "$KUBERNETES_CACHE/conda" --override-channels --channel conda-forge "${KUBERNETES_CONDA[@]}"
  update_lists
  step "downloading containerd from Debian" unpack_container_runtime
  rm -rf "$KUBERNETES_CACHE/downloads"
  kubernetes_contents >"$KUBERNETES_CACHE/contents"
}

unpack_container_runtime() {
  local package
  cd "$KUBERNETES_CACHE/downloads" || return
  run_apt -o APT::Sandbox::User=root download "${KUBERNETES_DEBIAN[@]}"
  for package in *.deb; do dpkg-deb --extract "$package" "$KUBERNETES_CACHE/debian"; done
}
