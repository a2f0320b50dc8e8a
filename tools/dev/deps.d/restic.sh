# shellcheck shell=bash
# Part of tools/deps: restic, for the tests of backups. That of Debian 12 is too old, so Debian 13's is unpacked into a
# cache, where need_program in test/lib/harness/third_party.sh finds it.

readonly RESTIC_CACHE=/var/cache/trainfs/restic RESTIC_RELEASE=trixie RESTIC_MINIMUM=0.17
RESTIC=yes # whether this run wants it

is_suitable_restic() { # program
  local version
  version=$("$1" version 2>/dev/null | awk '{ print $2 }') && [[ -n $version ]] &&
    dpkg --compare-versions "$version" ge $RESTIC_MINIMUM
}

missing_restic() {
  [[ $RESTIC == no ]] || is_suitable_restic "$RESTIC_CACHE/bin/restic" || is_suitable_restic restic ||
    echo "restic >= $RESTIC_MINIMUM in PATH or in $RESTIC_CACHE"
}

install_restic() {
  [[ -n $(missing_restic) ]] || return 0
  ((EUID == 0)) || die "writing to $RESTIC_CACHE requires root; run tools/deps as root"
  local work=$RESTIC_CACHE.new
  find_archive
  rm -rf "$work"
  step "downloading restic from Debian $RESTIC_RELEASE" download_restic "$work"
  mkdir -p "$RESTIC_CACHE/bin"
  mv "$work/tree/usr/bin/restic" "$RESTIC_CACHE/bin/"
  rm -rf "$work"
}

download_restic() { # directory
  use_release "$RESTIC_RELEASE" "$1"
  run_apt "${RELEASE_OPTIONS[@]}" download restic
  dpkg-deb --extract restic_*.deb tree
}
