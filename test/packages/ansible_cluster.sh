# deploy/ansible with Debian's ansible-core: bare hosts become a cluster, which gets new keys and settings, and reboots.
# Full only: it builds packages and downloads a Debian system.
# Time limit: 1800 s
# Alone: tools/package runs ninja in the build directory.
# shellcheck source=test/lib/ansible/playbooks.sh
. "$ROOT/test/lib/ansible/playbooks.sh"
build_packages debs
prepare_control "$packages"
example_cluster "$packages"
[ "$(wc -l <"$inventory")" -lt 25 ] || fail "the inventory is too long"
add_agent store3

echo "-- all mistakes are named together, and nothing changes"
cp "$inventory" "$WORK/good.yml"
add_disk store1 vde 1G
add_disk store2 vde 1G
on store1 mkfs.xfs -q /dev/vde
on store2 sh -ec 'echo precious | dd of=/dev/vde bs=1M seek=2 conv=fsync status=none; mkdir /srv/full; touch /srv/full/file'
edit -e 's|store1: {.*|store1: {trainfs_rack: r1, trainfs_osts: [/dev/vde, /dev/vdb, /dev/vdz]}|' \
  -e 's|store2: {.*|store2: {trainfs_rak: r2, trainfs_osts: [/dev/vde, /srv/full, /dev/vdc, /dev/disk/by-id/store2-vdc]}|' \
  -e 's/trainfs_managers/trainfs_manager/' -e 's/ endpoint:/ endpiont:/'
play_fails site.yml
play_said "Nothing has been changed" "store1: /dev/vde holds data (xfs)" "store1: /dev/vdb is listed twice" \
  "store1: /dev/vdz does not exist" "store2: /dev/vde holds unknown data" "store2: /srv/full is not empty" \
  "is the same disk as /dev/vdc" "did you mean trainfs_rack?" "store2: trainfs_rack is missing" "did you mean trainfs_managers?" \
  "store3: trainfs_buckets or" endpiont
changed_nothing
cp "$WORK/good.yml" "$inventory"
play_fails site.yml --limit '!store3'
play_said "outside of --limit: store3"
play site.yml --check
play_said "create the file system on /dev/vdb" "format /dev/vdd as OST 5" "mount /mnt/trainfs"
for name in store1 store2 gpu1; do expect "" on "$name" find /etc /var/lib /mnt -name '*trainfs*' ! -name trainfs-test-node; done

echo "-- one command"
play site.yml
# shellcheck disable=SC2016 # These are the fences of Markdown.
sed -n '/^```python$/,/^```$/{/^```/!p}' "$ROOT/README.md" >"$WORK/example.py"
on gpu1 python3 "$WORK/example.py" >"$WORK/example.out"
expect 8 grep -cxF 'torch.Size([32, 3, 64, 64])' "$WORK/example.out"
write_data gpu2
expect "0:store1 1:store1 2:store2 3:store2 4:store3 5:store3" osts
expect "" on gpu1 tfs find /mnt/trainfs/example -type f -copies -3
expect 3 grep -cE 'leader|voter' <(on store1 tfs mds status $source)
expect write-behind=1 on store1 tfs get_param write-behind $source
expect queued-renames=1 on store1 tfs get_param queued-renames $source
expect trash=1d on store1 tfs get_param trash $source
expect trainfs.key keys_on gpu1
on store1 grep -qE '^targets = \["UUID=[^"]*", "UUID=' /etc/trainfs/oss0.toml
on gpu1 tfs osts -v | grep 'ACTIVE store3 .* rack=r3'
for port in 7169 7178 7179; do on gpu1 curl --fail --silent --output /dev/null "http://store2:$port/metrics"; done
has_agent store3 || fail "tfs bucket status lacks the agent"
on gpu1 curl --fail --silent --output /dev/null http://store3:7177/metrics
# shellcheck disable=SC2016 # The inner shell expands it.
expect trainfs-bucket-agent on store3 sh -c 'ps -o user:32= -p "$(systemctl show -P MainPID trainfs-bucket-agent@bucket-agent)" | xargs'
expect $'600 trainfs-bucket-agent\n600 trainfs-bucket-agent' on store3 stat -c '%a %U' /etc/trainfs/bucket-agent.{key,credentials}
expect "" on store2 find /etc/trainfs -name '*.credentials'

echo "-- a second run changes nothing, in whatever order the disks are"
edit 's|/dev/vdc, /dev/vdd|/dev/vdd, /dev/vdc|'
play site.yml
changed_nothing

echo "-- rotated keys reach the hosts, and a dead client does not stop the others"
on store2 tfs key rotate server -o /etc/trainfs/trainfs.server.key $source
on store3 tfs key rotate client -o /etc/trainfs/trainfs.key $source
switch_off gpu1
play_fails site.yml
play_said "1 of 5 hosts have failed or were unreachable: gpu1"
generation() { on "$1" tfs key show --json "/etc/trainfs/$2" | tr -d ' ,' | sed -n 's/^"generation"://p'; }
for name in store{1..3}; do expect 2 generation "$name" trainfs.server.key; done
for name in store{1..3} gpu2; do expect 2 generation "$name" trainfs.key; done
switch_on gpu1

echo "-- new settings restart one server at a time, the leader last"
edit 's|^    ansible_user.*|&\n    trainfs_mds_config: {evict-after: 90}\n    trainfs_oss_config: {workres: 1}|'
edit 's|^    ansible_user.*|&\n    trainfs_manager_config: {alert-webhook: ["http://127.0.0.1:9/secret-token"]}|'
play_fails site.yml
play_said "store1, store2, store3: trainfs_oss_config:"
changed_nothing
edit -e /workres/d -e s/bucket-secret-1/bucket-secret-2/
switch_off store3
play_fails site.yml -e trainfs_wait_seconds=3
play_said "cannot be stopped safely"
expect "" restart_order
switch_on store3
on store1 tfs health --wait 5m $source
until_true 60 on store1 tfs mds transfer store2 $source
play site.yml
expect "mds:store1 mds:store3 mds:store2 manager:store1 manager:store2 bucket-agent:store3" restart_order
on store3 grep -q bucket-secret-2 /etc/trainfs/bucket-agent.credentials
! on store3 journalctl --quiet --grep bucket-secret || fail "the credentials of a bucket are in the journal"
on store2 grep -q secret-token /etc/trainfs/manager.toml
! grep -l secret-token "$WORK"/play-*.log || fail "the address of a webhook is in a log"
! on store2 journalctl --quiet --grep 'PRIVATE KEY' || fail "a key is in the journal"

echo "-- all hosts lose power, and boot in reverse order"
switch_off store{1..3} gpu{1,2}
boot_host gpu2 gpu1
has_tried() { grep -q "cannot reach an MDS" <(on "$1" tfs client status 2>&1); }
for name in gpu2 gpu1; do until_true 120 has_tried $name; done
for name in store{3..1}; do boot_host "$name"; done
for name in gpu1 gpu2; do until_true 180 is_mounted $name; done
on store1 tfs health --wait 5m $source
data_is_intact gpu1
until_true 120 has_agent store3
play site.yml
changed_nothing
