# Gets third-party programs for a test, without installing them. Source this after test/cluster/lib.sh.
# shellcheck shell=bash

# need_program NAME PACKAGE: uses the one in PATH or in a cache. tools/deps puts restic there; the others are conda-forge's.
need_program() {
  local cache=/var/cache/trainfs/$2
  ! is_usable "$1" || return 0
  mkdir -p "${cache%/*}"
  # Look only under the lock: a second `micromamba create` would remove what another test already uses.
  {
    flock 9
    if [ ! -x "$cache/bin/$1" ]; then
      command -v micromamba >/dev/null || skip "$1 is not installed, and neither is micromamba"
      micromamba create -q -y -p "$cache" -c conda-forge "$2" >/dev/null 9>&- || skip "cannot get $2"
    fi
  } 9>"$cache.lock"
  mkdir -p "$WORK/bin"
  ln -s "$cache/bin/$1" "$WORK/bin/"
  PATH=$WORK/bin:$PATH
}
is_usable() { # PROGRAM
  command -v "$1" >/dev/null || return
  [ "$1" != restic ] || [[ ! $(restic version) =~ ^restic\ 0\.1[0-6]\. ]]
}

# need_debian_program PROGRAM PACKAGE...: if it is missing, unpacks the first of those packages that exists.
# Installing it would start a server. Call it before in_own_network.
need_debian_program() {
  local package
  ! command -v "$1" >/dev/null || return 0
  for package in "${@:2}"; do
    apt-get download "$package" 2>/dev/null || continue
    dpkg-deb -x "$package"_*.deb "$WORK/unpacked"
    export PATH=$WORK/unpacked/usr/bin:$PATH
    return
  done
  skip "$1 is not available"
}
