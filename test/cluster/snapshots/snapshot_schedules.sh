# A schedule makes snapshots of a tree that has changed, expires only its own, follows a rename, and reports failures.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without manager # The script first runs the schedule by hand.
short_form_without mds-replicas copies
# shellcheck source=test/lib/harness/snapshots.sh
. "$ROOT/test/lib/harness/snapshots.sh"
# shellcheck source=test/lib/harness/monitoring.sh
. "$ROOT/test/lib/harness/monitoring.sh"
# shellcheck source=test/lib/harness/as_user.sh
. "$ROOT/test/lib/harness/as_user.sh"
start_cluster 2
dir=$mnt/project
users=auto-20010101T000000Z
# The contents of `file` in the scheduled snapshots, in the order of their names.
versions() { find "$dir/.snapshots" -path '*/auto-*/file' ! -path "*/$users/*" | sort | xargs -r cat | paste -sd' '; }
run_with() { echo "$1" >"$dir/file" && "$tfs" snapshot run "$dir"; }
health_has() { grep -q "\"$1\"" <("$tfs" health --json "$mnt"); }
states() { "$tfs" snapshot schedules --json "$mnt" | sed -n 's/.*"state": "\(.*\)".*/\1/p' | sort | paste -sd' '; }
install -d -o 2001 "$dir"
echo 0 >"$dir/file"

echo "-- bad input"
refused 4 "from 1s to 365d" "$tfs" snapshot schedule "$dir" --every 0s --keep 2
refused 4 "with a unit" "$tfs" snapshot schedule "$dir" --every 5 --keep 2
refused 4 "from 1 to 1000" "$tfs" snapshot schedule "$dir" --every 1h --keep 0
refused 4 "schedule takes" "$tfs" snapshot schedule "$dir" --every 1h
refused 4 "only for schedule" "$tfs" snapshot list "$dir" --keep 2
refused 25 "not on a trainfs" "$tfs" snapshot schedule "$WORK" --every 1h --keep 2
refused 2 "no snapshot schedule" "$tfs" snapshot unschedule "$dir"
! user_tfs snapshot schedule "$dir" --every 1h --keep 2 || fail "a user has set a schedule"
"$tfs" snapshot create "$dir" manual
refused 22 "belongs to a snapshot" "$tfs" snapshot schedule "$dir/.snapshots/manual" --every 1h --keep 2

echo "-- expiry"
"$tfs" snapshot schedule "$dir" --every 1h --keep 2 2>warning
grep -q "until a manager is active" warning || fail "the missing manager is not mentioned"
expect pending states
user_tfs snapshot create "$dir" "$users"
"$tfs" snapshot create "$dir" auto-20020202T000000Z # The schedule takes this one over.
mkdir "$dir/.snapshots/.unfinished-1" "$dir/.snapshots/.unfinished-auto-1"
for version in 1 2 3; do run_with $version; done
"$tfs" snapshot run "$dir"
expect "2 3" versions
expect ok states
for name in manual "$users" .unfinished-1; do [ -d "$dir/.snapshots/$name" ] || fail "$name has been deleted"; done
[ ! -e "$dir/.snapshots/.unfinished-auto-1" ] || fail "the remains of a run are still there"
refused 16 "another run" flock "$mnt/.snapshots/.schedules/$(stat -c %i "$dir").lock" "$tfs" snapshot run "$dir"

echo "-- rm -rf"
rm -rf "${dir:?}"/*
"$tfs" snapshot run "$dir"
expect "2 3" versions

echo "-- the manager, a rename, and a schedule that fails"
mkdir "$mnt/gone"
gone=$("$tfs" path2fid "$mnt/gone")
"$tfs" snapshot schedule "$mnt/gone" --every 1h --keep 1
rmdir "$mnt/gone"
"$tfs" snapshot schedule "$dir" --every 1s --keep 2
mv "$dir" "$mnt/renamed"
mkdir "$dir"
dir=$mnt/renamed
echo 4 >"$dir/file"
start_manager manager
expect_soon "3 4" versions
[ ! -e "$mnt/project/.snapshots" ] || fail "the schedule has stayed with the path"
expect_soon "failed ok" states
grep -qF "$dir " <("$tfs" snapshot schedules "$mnt") || fail "the listing lacks the new path"
health_has snapshot_failed || fail "tfs health does not report the failure"
"$tfs" snapshot unschedule --fid "$gone" "$mnt"
! health_has snapshot_failed || fail "tfs health reports a removed schedule"

if [ "$TRAINFS_FORM" = full ]; then
  echo "-- another manager, after a restart of the MDSs"
  stop_manager manager
  until_true 120 health_has snapshot_overdue
  expect overdue states
  restart mds
  echo 5 >"$dir/file"
  start_manager second
  expect_soon "4 5" versions
  expect_soon ok states
fi
"$tfs" snapshot unschedule "$dir"
expect "There are no snapshot schedules." "$tfs" snapshot schedules "$mnt"
