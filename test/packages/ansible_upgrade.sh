# deploy/ansible with a current ansible-core: it deploys release 0.2.0, and upgrades it under a training job.
# Full only: it builds packages and downloads a Debian system.
# Time limit: 1800 s
# Alone: tools/package runs ninja in the build directory.
# Release: 7139e2c
# shellcheck source=test/lib/ansible/playbooks.sh
. "$ROOT/test/lib/ansible/playbooks.sh"
old_build=$("$ROOT/tools/dev/build_release" 7139e2c) || exit
old_packages=$old_build/debs
(
  flock 9
  [ ! -d "$old_packages" ] || exit 0
  # The release is built with this checkout's libraries. Its own tools/deps would replace them.
  "$ROOT/tools/deps" --packaging
  echo '#!/bin/sh' >"$old_build/../tools/deps"
  env -u TRAINFS_COMMIT "$old_build/../tools/package" --only debs --build "$old_build" --output "$old_packages.new"
  mv "$old_packages.new" "$old_packages"
) 9>"$old_packages.lock"
build_packages debs
need_current_ansible
share_with_hosts "$current_ansible"
share_with_hosts "$old_packages"
ansible_playbook=$current_ansible/bin/ansible-playbook
prepare_control "$packages" "$old_packages"
example_cluster "$old_packages"
level() { on store1 tfs upgrade --status $source | sed -nE 's/.* is at feature level ([0-9]+).*/\1/p'; }
# Prints the programs of trainfs that run, but have been replaced. The supervisors of a mount stay.
# shellcheck disable=SC2016 # The inner shell expands it.
replaced_on() { on "$1" sh -c 'for pid in $(pgrep "^trainfs-(mds|oss|manager|client)"); do readlink /proc/$pid/exe; done | grep deleted; true'; }

play site.yml
on store1 tfs --version | grep 7139e2c
play site.yml
changed_nothing
on gpu1 python3 "$ROOT/test/lib/workloads/endless_training.py" /mnt/trainfs/job "$WORK/job" >"$WORK/job.log" 2>&1 &
job=$!
epochs_above() {
  kill -0 $job || fail "the job has ended: $(<"$WORK/job.log")"
  [ "$(grep -c ^epoch "$WORK/job.log")" -gt "$1" ]
}
job_goes_on() { until_true 180 epochs_above "$(grep -c ^epoch "$WORK/job.log")"; }
job_goes_on
sed -i "s|trainfs_packages: .*|trainfs_packages: $packages|" "$inventory"

echo "-- only upgrade.yml upgrades, and not while redundancy is lacking"
play site.yml
play_said "it keeps its version"
changed_nothing
add_agent gpu2 # The old release has none.
on store3 systemctl stop trainfs-oss@oss0
try_play upgrade.yml &
waiting_run=$! plays=$((plays + 1))
is_locked_by_upgrade() { [ "$(lock_field playbook)" = upgrade.yml ]; }
until_true 120 is_locked_by_upgrade
play_fails upgrade.yml
play_said "Nothing has been changed" "locked by upgrade.yml of root@control (process $(lock_field pid),"
on control kill -KILL "$(lock_field pid)"
! wait $waiting_run || fail "the run was not killed"
# The next run on the same control node sees that the holder has ended.
play_fails upgrade.yml -e trainfs_wait_seconds=3
play_said "The file system lacks redundancy"
changed_nothing
on store3 systemctl start trainfs-oss@oss0
play upgrade.yml --check
play_said "restart trainfs-oss@oss0.service on store3"
on store1 tfs --version | grep 7139e2c

echo "-- an upgrade stops at a server that does not restart, and the next run continues it"
on store1 tfs health --wait 5m $source
on store1 tfs mds transfer store1 $source
# A failed OST whose copies have been rebuilt is no obstacle.
break_ost store1 /dev/vdd
rebuild_elsewhere 1
on store2 sh -c 'echo "unknown-key = 1" >>/etc/trainfs/oss0.toml'
play_fails upgrade.yml
expect "mds:store2 mds:store3 mds:store1 oss:store1 oss:store2" restart_order
[ -n "$(replaced_on store3)" ] || fail "the upgrade has gone on"
on store2 sed -i /unknown-key/d /etc/trainfs/oss0.toml
job_goes_on
play upgrade.yml
play_said "OST 1 has failed, but no data depends on it" "gpu2: it has no bucket agent yet"
expect True lock_field released
expect "oss:store2 oss:store3 manager:store1 manager:store2" restart_order
for name in store{1..3} gpu{1,2}; do expect "" replaced_on "$name"; done
on gpu1 grep ,bg, /etc/fstab
expect 7 level
job_goes_on

echo "-- the feature level rises on request"
play upgrade.yml -e trainfs_raise_level=true
expect "" restart_order
[ "$(level)" -ge 13 ] || fail "the level is $(level)"
repair_ost store1 /dev/vdd
job_goes_on

echo "-- site.yml adds only the agent, and the next upgrade restarts it"
play site.yml
expect "" restart_order
has_agent gpu2 || fail "tfs bucket status lacks the agent"
expect "bucket-agent.key trainfs.key" keys_on gpu2
on gpu2 sh -ec 'cd /usr/sbin; cp trainfs-bucket-agent new; mv new trainfs-bucket-agent'
play upgrade.yml -e trainfs_fsck=false
expect bucket-agent:gpu2 restart_order
until_true 60 has_agent gpu2
play site.yml
changed_nothing
play site.yml -e trainfs_write_behind=true
expect write-behind=1 on store1 tfs get_param write-behind $source
job_goes_on
touch "$WORK/job.stop"
wait $job || fail "the job has failed: $(tail "$WORK/job.log")"

play_fails upgrade.yml -e "trainfs_packages=$old_packages"
play_said "for a rollback"
changed_nothing
