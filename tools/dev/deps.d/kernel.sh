# shellcheck shell=bash
# Part of tools/deps: Debian kernels that `tools/test --kernel` boots under emulation. They are unpacked into a cache and
# never installed, so the machine's own kernel and boot loader stay as they are.

readonly KERNEL_CACHE=/var/cache/trainfs
# shellcheck disable=SC2034 # tools/deps uses it.
readonly EMULATOR_PACKAGES=(qemu-system-x86 busybox-static cpio kmod xz-utils debian-archive-keyring cryptsetup-bin udev)
# The guest cannot load modules on demand.
readonly KERNEL_MODULES=(
  virtio_pci 9pnet_virtio 9p fuse
  veth bridge                              # partitions of the network
  ctr ghash-generic gcm tls                # kernel TLS
  overlay                                  # the helpers of mount(8)
  loop xfs dm-crypt ecb xts algif_skcipher # targets on LUKS
)
declare -rA RELEASE_OF_KERNEL=([6.1]=bookworm [6.12]=trixie)

KERNEL= # the version that this run wants, if any

want_kernel() { # version
  [[ -n $1 && -n ${RELEASE_OF_KERNEL[$1]:-} ]] || die "--kernel takes one of these versions: ${!RELEASE_OF_KERNEL[*]}"
  [[ $(dpkg --print-architecture) == amd64 ]] || die "--kernel needs an amd64 machine"
  KERNEL=$1
}

# A cached kernel with another list of modules counts as missing.
missing_kernel() {
  [[ -z $KERNEL ]] || grep -qsxF "${KERNEL_MODULES[*]}" "$KERNEL_CACHE/linux-$KERNEL/module-names" ||
    echo "Linux $KERNEL in $KERNEL_CACHE"
}

install_kernel() {
  [[ -n $(missing_kernel) ]] || return 0
  ((EUID == 0)) || die "writing to $KERNEL_CACHE requires root; run tools/deps as root"
  local work=$KERNEL_CACHE/linux-$KERNEL.new
  find_archive
  rm -rf "$work"
  mkdir -p "$work/ready/modules"
  step "downloading Linux $KERNEL from Debian ${RELEASE_OF_KERNEL[$KERNEL]}" download_kernel "$work"
  step "unpacking Linux $KERNEL" unpack_kernel "$work"
  echo "${KERNEL_MODULES[*]}" >"$work/ready/module-names"
  rm -rf "${KERNEL_CACHE:?}/linux-$KERNEL"
  mv "$work/ready" "$KERNEL_CACHE/linux-$KERNEL"
  rm -rf "$work"
}

download_kernel() { # directory
  local package
  use_release "${RELEASE_OF_KERNEL[$KERNEL]}" "$1"
  package=$(apt-cache "${RELEASE_OPTIONS[@]}" depends linux-image-amd64 | awk '$1 == "Depends:" && /linux-image-/ { print $2 }')
  [[ $package == "linux-image-$KERNEL."* ]] || die "$ARCHIVE_URI offers '$package' instead of Linux $KERNEL"
  run_apt "${RELEASE_OPTIONS[@]}" download "$package"
}

# Leaves vmlinuz in DIRECTORY/ready, and the modules that the guest needs, numbered in the order in which they load.
unpack_kernel() { # directory
  local release modules module number=10
  cd "$1" || return
  dpkg-deb --extract linux-image-*.deb tree
  [[ -d tree/lib ]] || ln -s usr/lib tree/lib
  release=$(basename tree/lib/modules/*)
  cp "tree/boot/vmlinuz-$release" ready/vmlinuz
  /usr/sbin/depmod --basedir tree "$release"
  modules=$(/usr/sbin/modprobe --config /dev/null --dirname "$1/tree" --set-version "$release" --show-depends \
    --all "${KERNEL_MODULES[@]}" | awk '$1 == "insmod" && !seen[$2]++ { print $2 }')
  for module in $modules; do
    xz --decompress --force --stdout "$module" >"ready/modules/$number-$(basename "$module" .xz)"
    number=$((number + 1))
  done
}
