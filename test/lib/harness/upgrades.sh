# What the upgrade tests share. Sourced after test/cluster/lib.sh.
# shellcheck source=test/cluster/lib.sh
: "${tfs:?}" "${build:?}" "${cluster:?}"

# The first release that every later one can be mixed with and upgraded from.
first_release=896d7b4
releases=${TRAINFS_TEST_RELEASES:-/var/cache/trainfs-release}
old_build=$releases/$first_release/build
release_build_seconds=480 # of the 600 that tools/test gives to a script

# need_first_release: builds that commit into $old_build, unless an earlier run or another checkout has.
need_first_release() {
  local lock
  mkdir -p "$releases"
  exec {lock}>"$releases/lock"
  flock -w "$release_build_seconds" "$lock" || skip "another test is still building $first_release"
  has_old_programs || build_first_release
  exec {lock}>&-
}

has_old_programs() {
  local program
  for program in src/mds/trainfs-mds src/oss/trainfs-oss src/fuse_client/trainfs-client tools/mkfs.trainfs tools/tfs/tfs; do
    [ -x "$old_build/$program" ] || return 1
  done
}

build_first_release() {
  local source=${old_build%/build} status=0
  if [ ! -e "$old_build/build.ninja" ]; then
    git -C "$ROOT" cat-file -e "$first_release^{commit}" || skip "this checkout does not have commit $first_release"
    rm -rf "$source"
    mkdir "$source"
    git -C "$ROOT" archive "$first_release" | tar -x -C "$source"
    CC=${CC:-clang-19} CXX=${CXX:-clang++-19} meson setup "$old_build" "$source" -Dtests=false -Doptimization=1 \
      -Ddebug=false -Dcpp_args= >"$source/log" 2>&1 || fail "cannot configure $first_release: $(tail -n 5 "$source/log")"
  fi
  timeout --foreground $((SECONDS < release_build_seconds ? release_build_seconds - SECONDS : 1)) \
    ninja -C "$old_build" programs >>"$source/log" 2>&1 || status=$?
  [ $status != 124 ] || skip "$first_release is not built yet; the next run continues the build"
  [ $status = 0 ] || fail "cannot build $first_release: $(tail -n 20 "$source/log")"
}

# old COMMAND...: the nodes that the command starts run the first release, as in `old minicluster start mds0`.
old() { TRAINFS_BUILD=$old_build "$@"; }

# in_own_network SCRIPT [ARGUMENT...]: runs the script again in a network namespace that has only a loopback interface.
in_own_network() {
  if [ -n "${TRAINFS_OWN_NETWORK:-}" ]; then
    ip link set lo up
    return
  fi
  unshare --net true || skip "this machine does not allow network namespaces"
  TRAINFS_OWN_NETWORK=1 exec unshare --net bash "$@"
}

# mount_source: HOST:PORT,...:/trainfs with every replica of MDT0.
mount_source() {
  echo "$({ minicluster status || true; } | awk '$1 ~ /^mds/ { print $NF }' | paste -sd,):/trainfs"
}

# levels_are "FLOOR/LEVEL ...": of each MDT, in the order of their indexes.
levels_are() {
  local found
  found=$("$tfs" upgrade --status "$(mount_source)" | sed -nE 's|.*-MDT[0-9a-f]{4}: floor ([0-9]+), level ([0-9]+)$|\1/\2|p' | xargs) &&
    [ "$found" = "$1" ]
}

# fails_with TEXT COMMAND...: the command fails, and its output contains the text.
fails_with() {
  local said
  ! said=$("${@:2}" 2>&1) || fail "succeeded: ${*:2}"
  [[ $said == *"$1"* ]] || fail "${*:2}: '$said' does not contain '$1'"
}

# status_names TEXT: `tfs upgrade --status` prints the text.
status_names() { grep -qF -- "$1" <("$tfs" upgrade --status "$(mount_source)" 2>&1); }

# all_servers_up: every MDT has a leader, and all replicas and OSTs respond.
all_servers_up() {
  local status
  status=$("$tfs" mds status "$(mount_source)" 2>&1) && grep -q leader <<<"$status" && "$tfs" check all "${1:-$mnt}" >/dev/null 2>&1
}

# roll old|new NAME...: restarts one node after the other with that release, as docs/upgrades.md describes.
roll() {
  local name
  for name in "${@:2}"; do
    minicluster stop "$name"
    if [ "$1" = old ]; then old minicluster start "$name"; else minicluster start "$name"; fi
    until_true 60 all_servers_up
  done
}
