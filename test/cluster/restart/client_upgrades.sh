# A restart runs the program that is installed now. If that one is broken, missing or too old, the running client goes on,
# and a crash falls back to the program that has served before.
# Release: 896d7b4
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/harness/restart.sh
. "$ROOT/test/lib/harness/restart.sh"
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
[ "$TRAINFS_FORM" = short ] || need_release 896d7b4
[ "$TRAINFS_FORM" = short ] || cluster_without all # The first release must mount it.

[ "$TRAINFS_FORM" = short ] || up_options=(--feature-level 0) # for its client
start_cluster 1
there=$WORK/there program="$WORK/in stall/trainfs-client"
mkdir "$there" "${program%/*}"
install_as_client() { install "$1" "$program.new" && mv "$program.new" "$program"; }
install_as_client "$build/src/fuse_client/trainfs-client"
"$program" -o log_file=log "$(cluster_source)" there # relative paths, which a successor must still find
at_exit+=("umount -ql $there")
exec 5>"$there/file"
written=

installed() { "$tfs" client status --json "$there" | sed -nE 's/.*"installed_program": "(.*)".*/\1/p'; }
running() { stat -Lc %i "/proc/$(mount_detail "$there" client_pid)/exe"; }
goes_on() { # WORD
  printf %s "$1" >&5
  written+=$1
  expect "$written" cat "$there/file"
}
is_refused() { # TEXT
  local before
  until_true 60 has_one_client "$there"
  before=$(processes_of "$there")
  restart_fails "$there" failed "$1"
  expect_soon "$before" processes_of "$there"
  goes_on refused
}

echo "-- a new program"
expect same installed
expect "" "$tfs" client restart --replaced "$there"
install_as_client "$build/src/fuse_client/trainfs-client"
expect replaced installed
restart_client "$there" --replaced "$mnt"
expect 0 mount_detail "$mnt" restarts
expect same installed
good=$(stat -c %i "$program")
expect "$good" running
goes_on upgraded
expect_soon 1 grep -c "has taken over $there after a pause" log

echo "-- programs that cannot take over"
echo garbage >garbage
install_as_client garbage
is_refused "Exec format error"
install_as_client /bin/false
is_refused "exited with status 1 instead of taking over"
chmod -x "$program"
is_refused "Permission denied"
if [ "$TRAINFS_FORM" = full ]; then
  install_as_client "$old_build/src/fuse_client/trainfs-client"
  is_refused "it may be too old"
  printf '#!/bin/sh\nexec sleep 600\n' >hangs
  install_as_client hangs
  is_refused "did not start within"
fi
rm "$program"
expect missing installed
is_refused "No such file"

echo "-- a crash while no program is installed"
crash_client "$there"
expect "$good" running
goes_on crashed
expect trainfs-client cat "/proc/$(mount_detail "$there" client_pid)/comm"

echo "-- the installation is moved away, and made again"
mv "${program%/*}" moved
mkdir "${program%/*}"
install_as_client "$build/src/fuse_client/trainfs-client"
expect replaced installed
restart_client "$there"
expect "$(stat -c %i "$program")" running
goes_on repaired
exec 5>&-
expect "$written" cat "$mnt/file"

if [ "$TRAINFS_FORM" = full ]; then
  echo "-- a mount of the first release"
  mkdir old
  "$old_build/src/fuse_client/trainfs-client" "$(cluster_source)" old
  at_exit+=("umount -ql $WORK/old")
  restart_fails old unsupported "from a release that cannot be restarted" --replaced
  expect "$written" cat old/file
fi
