# The test hosts of hosts.sh boot, reach only each other, keep their disks over a power cut, and leave nothing behind.
# Full only: it downloads a Debian system, and only full tests use such hosts.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/containers/hosts.sh
. "$ROOT/test/lib/containers/hosts.sh"

system=$(host_system systemd)
add_host own
add_host debian "$system"
add_disk own vdb 300M
boot_host own debian
await_boot own debian

for name in own debian; do
  expect running on $name systemctl is-system-running
  expect "$name" on $name hostname
  expect "$name" on $name cat /etc/trainfs-test-node
  expect $'dbus.service\nsystemd-journald.service' on $name sh -c \
    'systemctl list-units --type=service --state=running --plain --no-legend | cut -d " " -f 1'
  expect "" on $name sh -c 'ip -4 route show default; ip -6 route show default'
  for path in /proc/sys/vm/swappiness /proc/sysrq-trigger /sys/kernel "$ROOT"; do
    on $name test ! -w "$path" || fail "$name can write to $path"
  done
  on $name sysctl -q net.ipv4.ip_default_ttl=33
  ! grep -E 'sys_module|sys_time' <(on $name setpriv --dump) || fail "$name can load modules or set the clock"
  on $name sh -ec "echo $name >/etc/only-in-host; echo $name >/var/lib/only-in-host; touch from-$name"
  [[ -e $WORK/from-$name && ! -e /etc/only-in-host && ! -e $system/etc/only-in-host ]] || fail "$name wrote to the wrong place"
done
[ "$(cat /proc/sys/net/ipv4/ip_default_ttl)" != 33 ] || fail "a host changed the network of this machine"

on own systemd-run --quiet --property=PrivateDevices=yes python3 -m http.server --bind :: --directory /etc 8000
# shellcheck disable=SC2016 # The inner shell expands it.
fetch() { "$@" bash -c 'exec 3<>"/dev/tcp/$0/8000" && printf "GET /hostname HTTP/1.0\r\n\r\n" >&3 && tail -n 1 <&3' "$address"; }
for address in own own-v6 "$(host_address own)" "$(host_address6 own)"; do
  expect_soon own fetch on debian
  expect own fetch on_bridge
done

add_disk own vdc 300M
expect $'/dev/vdb\n/dev/vdc' on own sh -c 'find /dev -type b | sort'
expect "" on debian find /dev -type b
on own mkfs.xfs -q -L data /dev/disk/by-id/own-vdc
uuid=$(on own blkid -o value -s UUID /dev/vdc)
expect_soon $'/dev/vdc\n/dev/vdc' on own realpath "/dev/disk/by-uuid/$uuid" /dev/disk/by-label/data
on own sh -ec "echo 'UUID=$uuid /srv/data xfs' >/etc/fstab; mkdir /srv/data; mount /srv/data; echo kept >/srv/data/file"

boot_id=$(on own cat /proc/sys/kernel/random/boot_id)
cut_power own
! on own true 2>/dev/null || fail "a command ran in a host without power"
boot_host own
on own mount /srv/data
expect $'kept\nown\nown' on own cat /srv/data/file /etc/only-in-host /var/lib/only-in-host
[ "$(on own cat /proc/sys/kernel/random/boot_id)" != "$boot_id" ] || fail "the boot ID did not change"

left_nothing() { [ ! -e "$1" ] && ! grep -qF "$2/" <(losetup --list); } # CGROUP DIRECTORY
end_hosts
until_true 60 left_nothing "$hosts_group" "$hosts"

for signal in TERM KILL; do
  mkdir "$WORK/$signal"
  # shellcheck disable=SC2016 # The inner shell expands it.
  WORK=$WORK/$signal setsid bash -c '. "$ROOT/test/cluster/lib.sh"; . "$ROOT/test/lib/containers/hosts.sh"
    add_host one "$0"; add_disk one vdb 1M; boot_host one; touch "$WORK/up"; on one sleep infinity' "$system" >"$WORK/$signal/output" 2>&1 &
  until_true 120 test -e "$WORK/$signal/up"
  [ -d "$groups/trainfs-hosts-$!" ] || fail "the inner test has no cgroup"
  kill -s $signal -- -$!
  ! wait $! 2>/dev/null || fail "the inner test survived SIG$signal"
  until_true 60 left_nothing "$groups/trainfs-hosts-$!" "$WORK/$signal"
done
