# A host with systemd shuts down during tar -x, while the MDS is slow. The servers have every file that tar had closed:
# if tar ends before the unmount, and if it keeps the mount busy until the network is down.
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
mkdir units tree
for unit in "$ROOT"/systemd/*.service.in; do
  sed 's|@sbindir@|/usr/local/sbin|g; s|@config_dir@|/etc/trainfs|g' "$unit" >"units/$(basename "$unit" .in)"
done
cat >units/link.service <<'END'
[Unit]
Before=network.target
Wants=network.target
[Service]
RemainAfterExit=yes
ExecStop=ip link set eth0 down
END
for number in {1..5000}; do echo "$number" >"tree/$number"; done
tar -cf tree.tar tree
# tar prints each name before it creates the file, so it has closed all but the last.
job() { # NAME ORDER
  cat >"units/$1.service" <<END
[Unit]
$2
[Service]
WorkingDirectory=/
ExecStart=stdbuf -oL tar -xvf $WORK/tree.tar -C /mnt/trainfs/$1 --checkpoint=1 "--checkpoint-action=exec=sleep 0.1"
StandardOutput=file:$WORK/$1.list
END
  touch "$1.list"
}
job ordered RequiresMountsFor=/mnt/trainfs
job busy DefaultDependencies=no

run() { on "$1" bash -ec "$2"; }
has_listed() { (($(wc -l <"$1.list") >= $2)); }
signal_mds() { on server systemctl kill --signal "$1" trainfs-mds@mdt0; }
is_unmounting_or_off() {
  ! host_is_up node || grep -q "waiting for the servers" <(on node journalctl -b -u mnt-trainfs.mount)
}

for host in server node; do add_host $host; done
boot_host server node
for host in server node; do
  run $host 'ln -sf /usr/local/sbin/{mount,umount.fuse}.trainfs /sbin/; cp -r prefix/. /usr/local
    cp units/* /etc/systemd/system; mkdir -p /etc/trainfs /srv/{mdt,ost} /mnt/trainfs'
  run $host "echo 'server:/trainfs /mnt/trainfs trainfs $options 0 0' >/etc/fstab; systemctl daemon-reload"
done
run server 'mkfs.trainfs --fsname=trainfs --mdt --mgs --auth --write-behind /srv/mdt; cp -a /etc/trainfs keys
  mkfs.trainfs --fsname=trainfs --ost --index=0 --mgsnode=server /srv/ost
  echo "target = \"/srv/mdt\"" >/etc/trainfs/mdt0.toml
  echo "targets = [\"/srv/ost\"]" >/etc/trainfs/oss0.toml
  systemctl start trainfs-mds@mdt0 trainfs-oss@oss0 mnt-trainfs.mount; mkdir /mnt/trainfs/{ordered,busy}'
run node 'cp -p keys/trainfs.key /etc/trainfs'

for name in ordered busy; do
  host_is_up node || boot_host node
  run node "systemctl start link mnt-trainfs.mount; systemctl start $name"
  until_true 120 has_listed $name 300
  signal_mds STOP
  until_true 60 has_listed $name $(($(wc -l <$name.list) + 20))
  on node systemctl --no-block poweroff
  until_true 120 is_unmounting_or_off
  signal_mds CONT
  until_true 300 eval "! host_is_up node"
  sed '1d; $d' $name.list >closed
  ! has_listed $name 5000 || fail "tar has finished before the shutdown"
  expect "$(xargs cat <closed)" run server "cd /mnt/trainfs/$name; xargs cat <'$WORK/closed'"
  echo "$name: the servers have all $(wc -l <closed) closed files"
done
grep -q "target is busy" <(journalctl --directory "$hosts/node/var/log/journal") || fail "the mount was never busy"
