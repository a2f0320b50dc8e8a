# deploy/ansible grows, repairs and shrinks a cluster, and gives no OST index twice.
# Full only: it builds packages and downloads a Debian system.
# Time limit: 1800 s
# Alone: tools/package runs ninja in the build directory.
# shellcheck source=test/lib/ansible/playbooks.sh
. "$ROOT/test/lib/ansible/playbooks.sh"
build_packages debs
prepare_control "$packages"
example_cluster "$packages"

echo "-- wrong settings are named before anything is installed"
cp "$inventory" "$WORK/good.yml"
edit -e 's|store3: {|&trainfs_oss_config: {workres: 1}, |' -e 's|^    gpu.*|& {trainfs_mount_options: cahce}|'
play_fails site.yml
play_said "Nothing has been changed" "store3: trainfs_oss_config:" workres "gpu1, gpu2: trainfs_mount_options:"
for name in store3 gpu1; do expect "" on $name find /usr/sbin /var/tmp -maxdepth 1 -name '*trainfs*' ! -path "$WORK"; done

echo "-- or before anything is formatted, if the unpacked programs cannot run"
edit 's| {trainfs_mount_options.*||'
on store3 mount -o remount,bind,noexec /var/tmp
play_fails site.yml
play_said "checked only after the installation" "no disk has been formatted" "store3: trainfs_oss_config:"
for name in store{1..3}; do on "$name" cmp --bytes=1M /dev/vdb /dev/zero; done
on store3 mount -o remount,bind,exec /var/tmp
cp "$WORK/good.yml" "$inventory"

echo "-- only the operator can take the lock from a run whose end cannot be seen"
cut_power control
boot_host control
play_fails site.yml
holder=$(lock_field id)
play_said "the cluster is locked by site.yml of root@control" "-e trainfs_unlock=$holder"
changed_nothing

echo "-- a client whose mount would hide files fails alone"
on gpu2 install -D /dev/null /mnt/trainfs/local
play_fails site.yml -e "trainfs_unlock=$holder"
expect True lock_field released
play_said "/mnt/trainfs is not empty" "1 of 5 hosts have failed or were unreachable: gpu2"
on gpu2 rm /mnt/trainfs/local
write_data gpu1

echo "-- a run is cut off after it has formatted a disk, and the next one leaves that host out"
bare_host store4 vdb vdc
add_disk store3 vde 1G
edit 's|^    store3: .*|&\n    store4: {trainfs_rack: r3, trainfs_osts: /dev/vdc}|'
on store4 systemctl mask trainfs-oss@oss0
play_fails site.yml
play_said "1 of 6 hosts have failed or were unreachable: store4"
expect trai-OST0006 on store4 blkid -p -o value -s LABEL /dev/vdc
on store4 systemctl unmask trainfs-oss@oss0
edit 's|store3: {.*|store3: {trainfs_rack: r3, trainfs_osts: [/dev/vde, /dev/vdd, /dev/vdc]}|'
play site.yml --limit store3
expect "oss:store3" restart_order

echo "-- the sixth host joins"
play site.yml
expect "0:store1 1:store1 2:store2 3:store2 4:store3 5:store3 6:store4 7:store3" osts
expect trainfs.server.key keys_on store4

echo "-- a wiped first MDS is a replica again, and never a new file system"
uuid=$(on store1 tfs mds status $source | grep UUID)
on store1 sh -ec 'systemctl stop trainfs-mds@mdt0; umount /dev/vdb; blkdiscard -f /dev/vdb; rm -r /etc/trainfs/*.key /var/lib/trainfs-ansible'
switch_off store2 store3
play_fails site.yml
play_said "No new one is created"
changed_nothing
switch_on store2 store3
for name in store2 store3; do await_boot $name && on $name systemctl stop trainfs-mds@mdt0; done
play site.yml
expect "$uuid" grep UUID <(on store1 tfs mds status $source)

echo "-- a host retires only if others can take its place"
play_fails retire.yml -e trainfs_retire=store1
play_said "the copies are on 3 racks, and 2 would be left" "2 of 3 replicas" "one of 2 managers"
changed_nothing
edit -e 's|^    store\[1:3\]:|    store[1:4]:|' -e 's|^    gpu.*|&\n    store3:|'
add_agent store3
play site.yml
has_agent store3 || fail "tfs bucket status lacks the new agent"
break_ost store3 /dev/vde
rebuild_elsewhere 7
play retire.yml -e trainfs_retire=store3
play_said "OST 7 has failed, but no data depends on it"
expect "0:store1 1:store1 2:store2 3:store2 6:store4" osts
expect "" on store3 sh -c 'ls /etc/trainfs | grep -v example; grep -E "/mnt/trainfs|/run/trainfs-targets" /etc/fstab /proc/mounts; pgrep trainfs; true'
data_is_intact gpu2
play_fails site.yml
play_said "holds trainfs-OST0004, which has been removed" "this host is not a replica"
edit -e 's|^    store\[1:4\]:|    store[1:2]:\n    store4:|' -e '/store3/d'
source=store1,store2,store4:/trainfs

echo "-- even without the playbooks' own notes, the index of a removed OST is not given again"
for name in store1 store2 store4; do on $name rm /var/lib/trainfs-ansible/next-ost-index; done
on store4 mkdir /srv/ost
edit 's|trainfs_osts: /dev/vdc|trainfs_osts: [/srv/ost, /dev/vdc]|'
play site.yml
expect "0:store1 1:store1 2:store2 3:store2 6:store4 8:store4" osts

echo "-- a new disk replaces a dead one only after the operator has declared that lost"
on store4 sh -ec 'systemctl stop trainfs-oss@oss0; rm -r /srv/ost; mkdir /srv/ost; systemctl start trainfs-oss@oss0'
add_disk store4 vdd 1G
on store4 mkfs.trainfs --quiet --fsname=trainfs --ost --index=20 --mgsnode=store1 /dev/vdd
edit 's|/srv/ost,|& /dev/vdd,|'
play_fails site.yml
play_said "OST 8 is on none of the disks" "/dev/vdd holds trainfs-OST0014, but not that of this file system"
changed_nothing
edit 's| /dev/vdd, /dev/vdc]}| /dev/vdc]}|'
on store1 tfs ost lost 8 $source

echo "-- a format that was interrupted is repeated"
bare_host store5 vdb
edit 's|^    store2: .*|&\n    store5: {trainfs_rack: r2, trainfs_osts: /dev/vdb}|'
on store5 install /dev/stdin /usr/local/sbin/mkfs.xfs <<'END'
#!/bin/sh
/usr/sbin/mkfs.xfs "$@" || exit
case " $* " in *" -N "*) ;; *) rm "$0" && kill -KILL $PPID ;; esac
END
play_fails site.yml
expect trai-OST000a on store5 blkid -p -o value -s LABEL /dev/vdb
play site.yml
expect "0:store1 1:store1 2:store2 3:store2 6:store4 8:store4 9:store4 11:store5" osts

echo "-- a dead host retires, but not while a file depends on it"
on gpu1 sh -ec 'cd /mnt/trainfs; tfs setstripe --copies 1 -i 11 alone; echo data >alone; sync alone'
switch_off store5
is_down() { grep -q ost_down <(on store1 tfs health --json $source); }
until_true 60 is_down
rebuild_elsewhere 11
play_fails retire.yml -e trainfs_retire=store5 -e trainfs_wait_seconds=3
play_said "trainfs-OST000b has failed, and still has 1 files with one copy" "tfs ost lost 11"
changed_nothing
until_true 60 on store1 tfs ost lost 11 $source
on gpu1 rm /mnt/trainfs/alone
play_fails retire.yml -e trainfs_retire=store5
play_said "still have their keys"
expect "0:store1 1:store1 2:store2 3:store2 6:store4 8:store4 9:store4" osts
data_is_intact gpu1
