# host_init.sh HOME COMMAND...: the first process of a test host of hosts.sh, in its new namespaces. It builds the root
# file system, writes HOME/pid, waits for HOME/plugged, and then becomes COMMAND.
set -euo pipefail
shopt -s nullglob
# shellcheck source=test/lib/containers/new_root.sh
. "$ROOT/test/lib/containers/new_root.sh"
home=$1 name=${1##*/} system=$(readlink "$1/system")
own_directories=(var/lib var/log var/tmp tmp srv)
# Of the units and generators that systemd's own package enables, only these run.
needed=" dbus.service dbus.socket systemd-journald.service systemd-journald.socket systemd-journald-dev-log.socket
  systemd-journal-flush.service systemd-sysusers.service systemd-tmpfiles-setup.service systemd-user-sessions.service
  systemd-fstab-generator "

# Removes the services, the state and the keys of this machine from the host's view.
forget_this_machine() {
  local kept
  rm -rf etc/systemd/system etc/rc?.d/* etc/trainfs
  for kept in var/lib/{dpkg,pam,ucf}; do [ ! -d "$kept" ] || cp -a "$kept" "$home/var/lib/"; done
}

mask() { # DIRECTORY FILE...
  local file
  mkdir -p "$1"
  for file in "${@:2}"; do [[ $needed == *\ "${file##*/}"[[:space:]]* ]] || echo "$1/${file##*/}"; done |
    xargs -r -n 1 ln -sf /dev/null
}

install_system() {
  local directory
  for directory in "${own_directories[@]}"; do mkdir -p "$home/$directory" "$directory"; done
  chmod 1777 "$home/tmp" "$home/var/tmp"
  if [ "$system" = / ]; then forget_this_machine; else cp -a var/lib var/log "$home/var/"; fi
  mkdir -p "$home/var/log/journal" etc/systemd/journald.conf.d
  rm -rf etc/systemd/system/{getty,sysinit,timers}.target.wants etc/{fstab,resolv.conf,machine-id,hostname,hosts}
  mask etc/systemd/system lib/systemd/system/{sysinit,sockets,timers,multi-user}.target.wants/* \
    tmp.mount e2scrub_reap.service systemd-{udevd,remount-fs,timesyncd}.service
  mask etc/systemd/system-generators lib/systemd/system-generators/*
  mask etc/tmpfiles.d tmp.conf # It empties /tmp, where $WORK may be.
  printf '[Journal]\nReadKMsg=no\nAudit=\nCompress=no\nRateLimitBurst=0\n' >etc/systemd/journald.conf.d/test.conf
  touch etc/{fstab,resolv.conf,hosts}
  tr -d - </proc/sys/kernel/random/uuid >etc/machine-id
  echo "$name" >etc/hostname
  echo "$name" >etc/trainfs-test-node
}

protect_kernel() {
  local path
  for path in proc/{sys,sysrq-trigger,irq,bus,fs,acpi,scsi}; do
    [ ! -e "$path" ] || mount --bind -o ro "$path" "$path"
  done
  mount --bind /proc/sys/net proc/sys/net # It shows the network namespace of the process that uses it.
  cat /proc/sys/kernel/random/uuid >run/boot_id
  mount --bind -o ro run/boot_id proc/sys/kernel/random/boot_id
  mount -t cgroup2 cgroup2 sys/fs/cgroup
}

read -r pid _ </proc/self/stat # This is still the /proc of the machine.
mount_root "$system" "$home"
[ -e "$home/installed" ] || install_system
touch "$home/installed"
for directory in "${own_directories[@]}"; do mount --bind "$home/$directory" "$directory"; done
mount --bind -o ro "$home/../hosts" etc/hosts
mkdir dev/pts
mount -t devpts -o newinstance,ptmxmode=666,mode=620,gid=5 devpts dev/pts
ln -s pts/ptmx dev/ptmx
protect_kernel
while read -r directory; do share ro "$directory"; done <"$home/../shared"
share rw "$WORK"
echo "$name" >/proc/sys/kernel/hostname
enter_root
mount --make-rshared / # In a container, systemd leaves this to its caller.

echo "$pid" >"$home/pid"
until [ -e "$home/plugged" ]; do sleep 0.05; done
exec "${@:2}"
