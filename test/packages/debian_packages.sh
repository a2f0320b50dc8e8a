# The packages pass lintian, and work in a minimal Debian: installation, upgrade under a reader, removal and purge.
# Full only: it builds packages and downloads a Debian system.
# Time limit: 1800 s
# Alone: tools/package runs ninja in the build directory.
# shellcheck source=test/packages/lib.sh
. "$ROOT/test/packages/lib.sh"
release=$(this_release)
build_packages debs
lintian --fail-on error,warning "$packages"/*.deb "$packages"/debug/*.deb

# The same packages with a later version.
mkdir "$WORK/later"
for package in "$packages"/*.deb; do
  version=$(dpkg-deb --field "$package" Version)
  dpkg-deb --raw-extract "$package" "$WORK/unpacked"
  sed -i "s/$version/&+later/g" "$WORK/unpacked/DEBIAN/control"
  dpkg-deb -Znone --build "$WORK/unpacked" "$WORK/later" >/dev/null
  rm -r "$WORK/unpacked"
done
upgrade() { inside dpkg --install "$WORK"/later/*.deb | tee "$WORK/said"; }
said() { grep -qF "$1" "$WORK/said" || fail "the package did not say: $1"; }

echo "-- the playbooks can run the programs of the packages on a system that lacks their libraries"
start_container "$release"
apt_install python3
cp -R "$ROOT/deploy/ansible/collections/ansible_collections/trainfs/cluster/plugins/module_utils" "$WORK/"
inside sh -c 'rm -r /var/lib/apt/lists/*'
enter -- env PYTHONPATH="$WORK" python3 -B - "$packages"/{trainfs-{bucket-agent,server,tools},libtrainfs1}_*.deb <<'END'
import sys
from module_utils import daemons, unpacked
with unpacked.unpack(sys.argv[1:]) as programs:
    for kind in daemons.INSTANCES:
        assert "workres" in daemons.config_problem(kind, "workres = 1\n", programs.command(f"trainfs-{kind}"))
    assert programs.has_dependencies
END
expect "" inside find /usr/lib /var/lib/apt/lists -name 'libfmt*' -o -name '*Packages*'

echo "-- installation"
start_container "$release"
apt_install "$packages"/trainfs-{client,tools}_*.deb
inside trainfs-client --version
! inside test -e /usr/sbin/trainfs-oss -o -e /usr/bin/python3 || fail "a client got servers or Python"
apt_install "$packages"/*.deb "$packages"/debug/*.deb
has_no_compiler
for program in bin/tfs sbin/{mkfs.trainfs,mount.trainfs,umount.fuse.trainfs,trainfs-{client,gateway,manager,mds,oss}}; do
  kind=$(file -b "/proc/$container_init/root/usr/$program")
  [[ $kind == *", stripped"* && $kind =~ BuildID\[sha1\]=(..)([0-9a-f]+) ]] || fail "$program: $kind"
  inside test -s "/usr/lib/debug/.build-id/${BASH_REMATCH[1]}/${BASH_REMATCH[2]}.debug"
done
units_find_their_programs /usr/lib/systemd/system
expect "" inside find /etc/systemd -name 'trainfs*'
start_and_mount
library_reads libtrainfs.so.1
agent_starts /usr/share/doc/trainfs/third-party
servers=$(inside trainfs-minicluster status)
start_reader

echo "-- upgrades that must not restart mounts"
inside sed -i 's/=yes/=No/' /etc/default/trainfs-client
upgrade
said "/etc/default/trainfs-client turns that off"
inside sed -i 's/=No/=yes/' /etc/default/trainfs-client
inside sh -c 'printf "#!/bin/sh\nexit 101\n" >/usr/sbin/policy-rc.d; chmod +x /usr/sbin/policy-rc.d'
upgrade
said "policy-rc.d forbids it"
inside rm /usr/sbin/policy-rc.d
expect 0 running /usr/sbin/trainfs-client

echo "-- a failed restart does not fail the upgrade"
inside ln -s /bin/false /usr/local/bin/tfs
upgrade
said "may still run the old program"
inside rm /usr/local/bin/tfs

echo "-- an upgrade hands the mounts over, and leaves the servers alone"
upgrade
said "handing mounts to the new program"
! grep "may still run" "$WORK/said" || fail "a mount was not handed over"
[ "$(running /usr/sbin/trainfs-client)" -ge 2 ] || fail "the two mounts do not run the new program"
expect "$servers" inside trainfs-minicluster status
expect 0 running /usr/sbin/trainfs-oss

echo "-- only a replaced program causes a restart, also in a chroot"
in_chroot() { inside unshare --mount sh -ec 'mount --rbind / /srv; chroot /srv "$@"' sh "$@"; }
clients=$(inside tfs client status)
in_chroot dpkg-reconfigure trainfs-client
expect "$clients" inside tfs client status
in_chroot dpkg --install "$WORK"/later/*.deb
[ "$(running /usr/sbin/trainfs-client)" -ge 2 ] || fail "an upgrade in a chroot has not restarted the mounts"

echo "-- removal and purge"
inside sh -c 'echo secret >/etc/trainfs/other.key; echo "# mine" >/etc/trainfs/oss0.toml'
inside dpkg --remove trainfs-bucket-agent trainfs-client trainfs-server trainfs-tools trainfs-{client,server,tools}-dbgsym | tee "$WORK/said"
said "  /mnt/fstab"
said "remove the trainfs lines from /etc/fstab"
inside dpkg --purge trainfs-bucket-agent trainfs-client trainfs-server trainfs-tools libtrainfs-dev libtrainfs1{,-dbgsym}
# A client that crashes now has no installed program to start from.
for name in $(inside sh -c 'grep -lx trainfs-client /proc/[0-9]*/comm'); do inside bash -c "kill -KILL ${name//[^0-9]/}" && crashed=yes; done
[ -n "${crashed:-}" ] || fail "no client was running"
stop_reader
inside cp /mnt/fstab/blob /mnt/trainfs/after-purge
inside umount /mnt/trainfs /mnt/fstab
expect $'oss0.toml\nother.key' inside ls /etc/trainfs
expect "" inside find /usr /etc/default -name '*trainfs*'
apt_install "$packages"/*.deb
inside trainfs-minicluster down
inside trainfs-minicluster up --mount /mnt/again
inside cmp "$WORK/blob" /mnt/again/after-purge
inside trainfs-minicluster down

start_container "$release" python3-torch
apt_install "$packages"/*.deb
has_no_compiler
start_and_mount
run_readme_example
unmount_and_stop
