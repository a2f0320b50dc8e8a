# shellcheck shell=bash
# The CSI calls for snapshots and clones. Source this instead of test/lib/harness/csi.sh.
# shellcheck source=test/lib/harness/csi.sh
. "$ROOT/test/lib/harness/csi.sh"
store=$mnt/kubernetes

snapshot_id() { echo "trainfs-snap1:${file_system:-main}:$1"; }
snapshot() { # VOLUME NAME [PARAMETERS]
  call Controller.CreateSnapshot "\"sourceVolumeId\": \"$(id_of "$1")\", \"name\": \"$2\", \"parameters\": {${3:-}}"
}
delete_snapshot() { call Controller.DeleteSnapshot "\"snapshotId\": \"$(snapshot_id "$1")\""; }
create_from() { # SOURCE_FIELD NAME MIB [PARAMETERS]
  call Controller.CreateVolume "\"name\": \"$2\", \"capacityRange\": {\"requiredBytes\": $(($3 << 20))},
    \"volumeCapabilities\": [$(capability)], \"parameters\": {${4:-}}, \"volumeContentSource\": {$1}"
}
restore() { create_from "\"snapshot\": {\"snapshotId\": \"$(snapshot_id "$1")\"}" "${@:2}"; } # SNAPSHOT NAME MIB [PARAMETERS]
clone() { create_from "\"volume\": {\"volumeId\": \"$(id_of "$1")\"}" "${@:2}"; }             # VOLUME NAME MIB [PARAMETERS]

# listed [FIELDS]: prints the names of the snapshots, and then the next token if there is one.
listed() {
  local reply
  reply=$(call Controller.ListSnapshots "\"startingToken\": \"${token:-}\"${1:+, $1}") || fail "ListSnapshots: $reply"
  sed -nE 's/.*"snapshotId": *"[^"]*:([^"]*)".*/\1/p; s/.*"nextToken": *"([^"]*)".*/\1/p' <<<"$reply" | xargs
}

tree_of() { echo "$store"/{volumes,trash,retired}/*/.snapshots/"csi-$1".*/data | xargs -n 1 | grep -vF '*'; } # SNAPSHOT
project_of() { "$tfs" project -d "$1" | awk '{ print $1 }'; }
used_kib() { "$tfs" quota -q "$@" "$mnt" | awk '{ print $(NF - 7) + 0 }'; } # -p|-u ID
projects() { "$tfs" quota -a -p -q -n "$mnt" | awk '$2 >= 2 ^ 30 { count++ } END { print count + 0 }'; }

# The store has no entry, and no project has usage or a limit.
store_is_empty() {
  expect_soon "" find "$store" -mindepth 2
  expect_soon 0 projects
}

describe() { /usr/bin/python3 -m trees describe "$1"; }
# equals DIRECTORY FILE: the tree is as `describe` once found one.
equals() { describe "$1" | diff "$2" - || fail "$1 differs from $2"; }

# fill_volume DIRECTORY: 4 MiB in entries of every kind, on two MDTs.
fill_volume() (
  cd "$1"
  "$tfs" mkdir -i 1 remote
  "$tfs" mkdir -c 2 striped
  mkdir -p deep/er empty
  for name in big remote/big striped/big deep/er/big; do head -c 1M /dev/urandom >$name; done
  for name in striped/{1..5} $'odd *[x] \\ $HOME\n\xe9' ./--dash; do echo text >"$name"; done
  ln big deep/link
  ln -s ../big deep/symlink
  mkfifo fifo
  setfattr -n user.label -v value big deep
  setfacl -d -m g:4321:rx deep/er
  chown -hR 1234:4321 deep
  sync big remote/big striped/big deep/er/big
)
