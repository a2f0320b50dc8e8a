# shellcheck shell=bash
# Part of tools/deps: the distribution's packages.

readonly BUILD_PACKAGES=(
  clang-19 lld-19 llvm-19 libclang-rt-19-dev clang-format-19
  meson ninja-build ccache pkg-config make patch python3 ca-certificates
  liburing-dev libnuma-dev liblmdb-dev libraft-dev libxxhash-dev libsodium-dev libjemalloc-dev libssl-dev
  libcli11-dev libtomlplusplus-dev libspdlog-dev libfmt-dev nlohmann-json3-dev prometheus-cpp-dev
  libmicrohttpd-dev libyaml-dev libisal-dev liblz4-dev libzstd-dev zlib1g-dev catch2 libbenchmark-dev
)
readonly RUN_AND_TEST_PACKAGES=(
  libcivetweb-dev # to build the releases that the upgrade tests run
  fuse3 systemd iproute2 attr acl e2fsprogs xfsprogs git rsync tar sqlite3 fio util-linux-extra procps gcc libc6-dev groff-base zsh python3-venv
  python3-numpy python3-torch python3-tqdm python3-pygal python3-h5py python3-zarr python3-lmdb tcpdump curl strace zstd
  wget gpgv xz-utils gpg gpg-agent # to bootstrap Debian systems, and for the test of that
)
# This clang-tidy skips system headers, which saves two thirds of its time. Debian 12 has it in its security suite.
readonly LINT_PACKAGES=(clang-tidy-22 clang-tools-19 shellcheck) # tools/lint installs ruff and mypy from PyPI
readonly PACKAGING_PACKAGES=(debhelper dpkg-dev file patchelf lintian)
readonly BROWSER_PACKAGES=(chromium fonts-dejavu-core)
readonly JAVA_PACKAGES=(default-jdk-headless maven)
# Of these a release itself may have too old a version; its backports then have a new enough one.
declare -rA MINIMUM=([catch2]=3.4 [libraft-dev]=0.22)

WANTED=("${BUILD_PACKAGES[@]}" "${RUN_AND_TEST_PACKAGES[@]}") # what this run wants
declare -A INSTALLED=()                                       # package -> version

look_at_packages() {
  local name status version
  INSTALLED=()
  while read -r name status version; do
    [[ $status != installed ]] || INSTALLED[$name]=$version
  done < <(dpkg-query -W -f '${Package} ${db:Status-Status} ${Version}\n')
}

new_enough() { # version package
  [[ -n $1 ]] && dpkg --compare-versions "$1" ge "${MINIMUM[$2]:-0}"
}

missing_packages() {
  local name
  for name in "${WANTED[@]}"; do
    new_enough "${INSTALLED[$name]:-}" "$name" || echo "$name${MINIMUM[$name]:+ >= ${MINIMUM[$name]}}"
  done
}

report_packages() {
  local name
  for name in "${WANTED[@]}"; do
    report_line "$name" "${INSTALLED[$name]}" distribution
  done
}

install_packages() {
  local missing name names=()
  mapfile -t missing < <(missing_packages)
  ((${#missing[@]} > 0)) || return 0
  ((EUID == 0)) || die "installing packages requires root; run tools/deps as root (--check lists the packages)"
  finish_interrupted_installation
  update_lists # old ones name packages that are gone from the archive
  for name in "${missing[@]%% *}"; do
    if [[ -n ${MINIMUM[$name]:-} ]]; then
      [[ -n $(offered_version "$name") ]] || add_backports
      [[ -n $(offered_version "$name") ]] || die "$name >= ${MINIMUM[$name]} is not available in this Debian release or its backports"
      name+==$(offered_version "$name")
    fi
    names+=("$name")
  done
  step "installing packages (${#names[@]})" run_apt install --no-install-recommends "${names[@]}"
  look_at_packages
}

# The newest on offer in any suite that apt knows, if that is new enough.
offered_version() { # package
  local version
  version=$(apt-cache madison "$1" | awk 'NR == 1 { print $3 }')
  ! new_enough "$version" "$1" || echo "$version"
}

# On a Debian machine, that is for its administrator to decide; apt says how.
finish_interrupted_installation() {
  is_in_debian_system && [[ -n $(ls -A /var/lib/dpkg/updates)$(dpkg --audit) ]] || return 0
  step "finishing an interrupted installation" repair_packages
}

repair_packages() {
  local broken
  installing_packages dpkg --configure -a || true # It fails for packages whose dependencies are not unpacked yet.
  mapfile -t broken < <(dpkg-query -W -f '${db:Status-Status} ${Package}\n' | awk '$1 == "half-installed" { print $2 }')
  run_apt install --fix-broken --no-install-recommends --reinstall "${broken[@]}"
}

update_lists() { step "updating the package lists" update_or_move_backports; }

# apt closes the descriptor of its status lines for the packages' scripts, so that cannot be standard output itself.
run_apt() {
  local wrapper=()
  [[ $1 != install ]] || wrapper=(installing_packages)
  DEBIAN_FRONTEND=noninteractive "${wrapper[@]}" apt-get -y -q -o DPkg::Lock::Timeout=600 -o APT::Status-Fd=3 "$@" 3>&1
}
