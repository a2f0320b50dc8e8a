# deploy/ansible with Debian's ansible-core: bare hosts become a cluster, which grows, is repaired, shrinks and reboots.
# Full only: it builds packages and downloads a Debian system.
# Alone: tools/package runs ninja in the build directory.
# shellcheck source=test/lib/ansible/playbooks.sh
. "$ROOT/test/lib/ansible/playbooks.sh"
build_packages debs
prepare_control "$packages"
example_cluster "$packages"
[ "$(wc -l <"$inventory")" -lt 25 ] || fail "the inventory is too long"
edit() { sed -i "$@" "$inventory"; }
keys_on() { on "$1" sh -c 'cd /etc/trainfs && ls -- *.key' | xargs; }
# Prints "INDEX:NODE" for each OST.
osts() { on gpu1 tfs osts -v | sed -nE 's/^([0-9]+): .* node=([a-z0-9]+).*/\1:\2/p' | xargs; }
# shellcheck disable=SC2016 # The inner shell expands it.
data_is_intact() { on "$1" sh -ec 'cd /mnt/trainfs; sha256sum --quiet --check "$0"' "$WORK/sums"; }

echo "-- all mistakes are named together, and nothing changes"
cp "$inventory" "$WORK/good.yml"
add_disk store1 vde 1G
add_disk store2 vde 1G
on store1 mkfs.xfs -q /dev/vde
on store2 sh -ec 'echo precious | dd of=/dev/vde bs=1M seek=2 conv=fsync status=none; mkdir /srv/full; touch /srv/full/file'
edit -e 's|store1: {.*|store1: {trainfs_rack: r1, trainfs_osts: [/dev/vde, /dev/vdb, /dev/vdz]}|' \
  -e 's|store2: {.*|store2: {trainfs_rak: r2, trainfs_osts: [/dev/vde, /srv/full, /dev/vdc, /dev/disk/by-id/store2-vdc]}|' \
  -e 's/trainfs_managers/trainfs_manager/'
play_fails site.yml
play_said "Nothing has been changed" "store1: /dev/vde holds data (xfs)" "store1: /dev/vdb is listed twice" \
  "store1: /dev/vdz does not exist" "store2: /dev/vde holds unknown data" "store2: /srv/full is not empty" \
  "is the same disk as /dev/vdc" "did you mean trainfs_rack?" "store2: trainfs_rack is missing" "did you mean trainfs_managers?"
changed_nothing
cp "$WORK/good.yml" "$inventory"
play_fails site.yml --limit '!store3'
play_said "outside of --limit: store3"
play site.yml --check
play_said "create the file system on /dev/vdb" "format /dev/vdd as OST 5" "mount /mnt/trainfs"
for name in store1 store2 gpu1; do expect "" on "$name" find /etc /var/lib /mnt -name '*trainfs*' ! -name trainfs-test-node; done

echo "-- one command"
play site.yml
run_readme_example_on() {
  # shellcheck disable=SC2016 # These are the fences of Markdown.
  sed -n '/^```python$/,/^```$/{/^```/!p}' "$ROOT/README.md" >"$WORK/example.py"
  on "$1" python3 "$WORK/example.py" >"$WORK/example.out"
  expect 8 grep -cxF 'torch.Size([32, 3, 64, 64])' "$WORK/example.out"
}
run_readme_example_on gpu1
on gpu2 sh -ec 'cd /mnt/trainfs; tfs setstripe --copies 1 -c -1 single; head -c 12M /dev/urandom >single; sha256sum single example/*' >"$WORK/sums"
expect "0:store1 1:store1 2:store2 3:store2 4:store3 5:store3" osts
expect "" on gpu1 tfs find /mnt/trainfs/example -type f -copies -3
expect 3 grep -cE 'leader|voter' <(on store1 tfs mds status $source)
expect write-behind=1 on store1 tfs get_param write-behind $source
expect trainfs.key keys_on gpu1
on store1 grep -qE '^targets = \["UUID=[^"]*", "UUID=' /etc/trainfs/oss0.toml
on gpu1 tfs osts -v | grep 'store3:7180 .* rack=r3'
for port in 7177 7178 7179; do on gpu1 curl --fail --silent --output /dev/null "http://store2:$port/metrics"; done

echo "-- a second run changes nothing, in whatever order the disks are"
edit 's|/dev/vdc, /dev/vdd|/dev/vdd, /dev/vdc|'
play site.yml
changed_nothing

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

echo "-- the sixth host joins and gets a rotated key, while a client is dead"
on store2 tfs key rotate server -o /etc/trainfs/trainfs.server.key $source
on store3 tfs key rotate client -o /etc/trainfs/trainfs.key $source
switch_off gpu2
play_fails site.yml
play_said "1 of 6 hosts have failed or were unreachable: gpu2"
expect "0:store1 1:store1 2:store2 3:store2 4:store3 5:store3 6:store4 7:store3" osts
expect trainfs.server.key keys_on store4
generation() { on "$1" tfs key show --json "/etc/trainfs/$2" | tr -d ' ,' | sed -n 's/^"generation"://p'; }
for name in store{1..4}; do expect 2 generation "$name" trainfs.server.key; done
for name in store{1..3} gpu1; do expect 2 generation "$name" trainfs.key; done
switch_on gpu2

echo "-- a wiped first MDS is a replica again, and never a new file system"
uuid=$(on store1 tfs mds status $source | grep UUID)
on store1 sh -ec 'systemctl stop trainfs-mds@mdt0; umount /dev/vdb; blkdiscard -f /dev/vdb; rm -r /etc/trainfs/*.key /var/lib/trainfs-ansible'
switch_off store2 store3
play_fails site.yml
play_said "No new one is created"
changed_nothing
switch_on store2 store3
play site.yml
expect "$uuid" grep UUID <(on store1 tfs mds status $source)

echo "-- new settings restart one server at a time, the leader last"
on store1 tfs mds transfer store2 $source
edit 's|^    ansible_user.*|&\n    trainfs_mds_config: {evict-after: 90}\n    trainfs_oss_config: {workres: 1}|'
edit 's|^    ansible_user.*|&\n    trainfs_manager_config: {alert-webhook: ["http://127.0.0.1:9/secret-token"]}|'
play_fails site.yml
play_said "store1, store2, store3, store4: trainfs_oss_config:"
changed_nothing
edit /workres/d
play site.yml
expect "mds:store1 mds:store3 mds:store2 manager:store1 manager:store2" restart_order
on store2 grep -q secret-token /etc/trainfs/manager.toml
! grep -l secret-token "$WORK"/play-*.log || fail "the address of a webhook is in a log"
! on store2 journalctl --quiet --grep 'PRIVATE KEY' || fail "a key is in the journal"

echo "-- a host retires only if others can take its place"
play_fails retire.yml -e trainfs_retire=store1
play_said "the copies are on 3 racks, and 2 would be left" "2 of 3 replicas" "one of 2 managers"
changed_nothing
edit -e 's|^    store\[1:3\]:|    store[1:4]:|' -e 's|^    gpu.*|&\n    store3:|'
play site.yml
play retire.yml -e trainfs_retire=store3
expect "0:store1 1:store1 2:store2 3:store2 6:store4" osts
expect "" on store3 sh -c 'ls /etc/trainfs | grep -v example; grep trainfs /etc/fstab /proc/mounts; pgrep trainfs; true'
data_is_intact gpu2
play_fails site.yml
play_said "holds trainfs-OST0007, which has been removed" "this host is not a replica"
edit -e 's|^    store\[1:4\]:|    store[1:2]:\n    store4:|' -e '/store3/d'
source=store1,store2,store4:/trainfs

echo "-- even without the playbooks' own notes, the index of a removed OST is not given again"
for name in store1 store2 store4; do on $name rm /var/lib/trainfs-ansible/next-ost-index; done
on store4 mkdir /srv/ost
edit 's|trainfs_osts: /dev/vdc|trainfs_osts: [/srv/ost, /dev/vdc]|'
play site.yml
expect "0:store1 1:store1 2:store2 3:store2 6:store4 8:store4" osts

echo "-- all hosts lose power, and boot in reverse order"
on gpu1 sync /mnt/trainfs
switch_off store{1..4} gpu{1,2}
boot_host gpu2 gpu1
has_tried() { on "$1" tfs client status | grep -q waiting; }
for name in gpu2 gpu1; do until_true 120 has_tried $name; done
for name in store{4..1}; do boot_host "$name"; done
for name in gpu1 gpu2; do until_true 180 is_mounted $name; done
on store1 tfs health --wait 5m $source
data_is_intact gpu1
play site.yml
changed_nothing
