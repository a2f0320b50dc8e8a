# Under a real systemd, the manual's fstab line and the units bring up a cluster whose hosts boot in reverse order, and
# shut a host down that is both server and client.
# Full only: it boots systemd several times.
# shellcheck disable=SC2016 # The hosts' shells expand these.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
# shellcheck source=test/lib/containers/hosts.sh
. "$ROOT/test/lib/containers/hosts.sh"
# shellcheck source=test/lib/containers/installation.sh
. "$ROOT/test/lib/containers/installation.sh"
options=$(awk '$1 ~ /:\/trainfs$/ && $3 == "trainfs" {print $4; exit}' "$ROOT/docs/operators/deployment.md")
install_into "$WORK/prefix"
link_or_copy "$build/src/gateway/trainfs-gateway" "$WORK/prefix/sbin"
mkdir units
for unit in "$ROOT"/systemd/*.service.in; do
  sed 's|@sbindir@|/usr/local/sbin|g; s|@config_dir@|/etc/trainfs|g' "$unit" >"units/$(basename "$unit" .in)"
done
cat >units/job.service <<'END'
[Unit]
RequiresMountsFor=/mnt/trainfs
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'echo boot >>/mnt/trainfs/boots && sync /mnt/trainfs/boots'
[Install]
WantedBy=multi-user.target
END

run() { on "$1" bash -ec "$2"; }
state() { on "$1" systemctl is-active "$2" || true; }
is_ready() { on "$1" tfs check mount --timeout 5 "${@:2}" >/dev/null 2>&1; }
says() { grep -q "$1" <(on "${@:2}" 2>&1); } # WORDS HOST COMMAND...
mounts_at() { on "$1" grep -c " $2 fuse.trainfs " /proc/self/mounts; }

for host in mds oss node; do add_host $host; done
boot_host mds oss node
for host in mds oss node; do
  run $host 'ln -sf "$PWD"/prefix/sbin/{mount,umount.fuse}.trainfs /sbin/; cp -r prefix/. /usr/local; cp units/* /etc/systemd/system
    systemctl enable remote-fs.target
    mkdir -p /etc/trainfs /srv/target /mnt/{trainfs,nfs_style}'
done
run mds 'mkfs.trainfs --fsname=trainfs --mdt --mgs --auth --write-behind /srv/target; cp -a /etc/trainfs keys
  echo "target = \"/srv/target\"" >/etc/trainfs/mdt0.toml
  systemctl enable --now trainfs-mds@mdt0'
run oss 'cp -p keys/* /etc/trainfs; cd /etc/trainfs
  mkfs.trainfs --fsname=trainfs --ost --index=0 --mgsnode=mds /srv/target
  echo "targets = [\"/srv/target\"]" >oss0.toml
  echo "source = \"mds:/trainfs\"" | tee manager.toml >gateway.toml
  echo "default-user = \"late\"" >>gateway.toml
  systemctl enable --now trainfs-oss@oss0 trainfs-manager@manager
  systemctl enable trainfs-gateway@gateway'
run node 'cp -p keys/trainfs.key /etc/trainfs; systemctl enable job'
for host in oss node; do
  run $host "echo 'mds:/trainfs /mnt/trainfs trainfs $options 0 0' >/etc/fstab; mount /mnt/trainfs"
done
run node "echo 'mds:/trainfs /mnt/nfs_style trainfs _netdev,bg,connect_timeout=2 0 0' >>/etc/fstab"

echo "-- a node boots alone, and cannot resolve the name of the MDS"
cut_power mds oss node
all_names=$(<"$hosts/hosts")
grep -v ' mds$' <<<"$all_names" >"$hosts/hosts"
boot_host node
run node '! mkdir -p /mnt/trainfs/runs/1' || fail "root can write to the local disk"
expect_soon active state node systemd-user-sessions.service
expect_soon failed state node mnt-nfs_style.mount
until_true 60 says "/mnt/trainfs: not mounted yet.*cannot reach" node tfs client status
expect activating state node mnt-trainfs.mount
expect inactive state node job.service
on node mount /mnt/trainfs
on node mount /mnt/nfs_style
expect 2 run node 'ls /run/trainfs-mounts | grep -vc lock'
echo "$all_names" >"$hosts/hosts"

echo "-- the OSS boots without the MDS; its waiting mount can be stopped"
boot_host oss
for unit in systemd-user-sessions trainfs-oss@oss0 trainfs-manager@manager; do expect_soon active state oss $unit; done
until_true 60 says "not mounted yet" oss tfs client status
on oss systemctl stop mnt-trainfs.mount # systemd waits for mount(8), but not for its helper.
expect_soon "no trainfs file system is mounted" on oss tfs client status
on oss systemctl start --no-block mnt-trainfs.mount
until_true 60 says "there is no user" oss journalctl -b -u trainfs-gateway@gateway
on oss useradd late

echo "-- the MDS boots last, later than the default timeout of a mount unit"
until_true 200 says "trying for 1m[45]" node tfs client status /mnt/trainfs
boot_host mds
for host in node oss; do until_true 120 is_ready $host; done
for unit in job.service mnt-trainfs.mount mnt-nfs_style.mount; do expect_soon active state node $unit; done
expect_soon active state oss trainfs-gateway@gateway
expect 1 mounts_at node /mnt/trainfs
expect 1 mounts_at node /mnt/nfs_style
expect boot on oss cat /mnt/trainfs/boots

echo "-- a mount that fails for good fails its unit, also if its mount point needed a cover"
run node "mkdir -p /mnt/wrong/runs; echo 'mds:/otherfs /mnt/wrong trainfs $options 0 0' >>/etc/fstab; systemctl daemon-reload"
! on node systemctl start mnt-wrong.mount || fail "the unit has started"
expect failed state node mnt-wrong.mount
run node 'sed -i /otherfs/d /etc/fstab; chattr -i /mnt/wrong'

echo "-- a host unmounts before its servers stop"
run oss 'mkdir /mnt/trainfs/last; for i in {1..200}; do echo $i >/mnt/trainfs/last/$i; done; systemctl --no-block poweroff'
until_true 120 eval "! host_is_up oss"
journalctl --directory "$hosts/oss/var/log/journal" --output cat _PID=1 >shutdown
expect $'Unmounted mnt\nStopping trainfs-oss' eval "grep -oE '^(Unmounted mnt|Stopping trainfs-oss)' shutdown | tail -n 2"

echo "-- a node mounts while no OST is up, and its job waits"
cut_power node
boot_host node
until_true 120 is_ready node
boot_host oss
expect_soon active state node job.service
expect "$(seq 200)" run node 'cat /mnt/trainfs/last/{1..200}'

echo "-- the mount point stays protected after an unmount"
until_true 120 is_ready oss
for host in node oss; do
  run $host 'systemctl stop mnt-trainfs.mount; touch /mnt/trainfs/file && exit 1; chattr -i /mnt/trainfs; rmdir /mnt/trainfs'
done
run node 'umount /mnt/nfs_style; chattr -i /mnt/nfs_style'
