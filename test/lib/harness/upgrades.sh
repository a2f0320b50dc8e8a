# What the upgrade tests share. Sourced after test/cluster/lib.sh.
# shellcheck source=test/cluster/lib.sh
: "${tfs:?}" "${build:?}" "${cluster:?}" "${mnt:?}"

# need_release COMMIT: sets $old_build to the programs of that release. Also name it in the script's line "Release".
need_release() { old_build=$("$ROOT/tools/dev/build_release" "$1") || exit; }

# old COMMAND...: the nodes that the command starts run that release, as in `old minicluster start mds0`.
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

# shellcheck disable=SC2034 # for the scripts
newest=18/18 # for levels_are, after `tfs upgrade`
# levels_are "FLOOR/LEVEL ...": of each MDT, in the order of their indexes.
levels_are() {
  local found
  found=$("$tfs" upgrade --status "$(mount_source)" | sed -nE 's|.*-MDT[0-9a-f]{4}: floor ([0-9]+), level ([0-9]+)$|\1/\2|p' | xargs) &&
    [ "$found" = "$1" ]
}

# totals_match DIRECTORY PATTERN: `tfs du` answers from the totals of that directory of $mnt, and its JSON matches.
totals_match() {
  local found
  found=$("$tfs" du -s --json "$mnt/$1") && grep -Eq '"source": ?"totals"' <<<"$found" && grep -Eq "$2" <<<"$found"
}

# status_names TEXT: `tfs upgrade --status` prints the text.
status_names() { grep -qF -- "$1" <("$tfs" upgrade --status "$(mount_source)" 2>&1); }

# all_servers_up: every MDT has a leader, and all replicas and OSTs respond.
all_servers_up() {
  local status
  status=$("$tfs" mds status "$(mount_source)" 2>&1) && grep -q leader <<<"$status" && "$tfs" check all "${1:-$mnt}" >/dev/null 2>&1
}

# roll old|new NAME...: restarts one node after the other with that release, as docs/operators/upgrades.md describes.
roll() {
  local name
  for name in "${@:2}"; do
    minicluster stop "$name"
    if [ "$1" = old ]; then old minicluster start "$name"; else minicluster start "$name"; fi
    until_true 60 all_servers_up
  done
}

# lead NAME: makes that replica the leader of MDT0.
lead() { until_true 60 "$tfs" mds transfer "$(address_of "$1")" "$(mount_source)"; }
