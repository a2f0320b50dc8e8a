# shellcheck shell=bash
# Builds the root file system of a container or a test host. Its first process sources this, in its new namespaces.

# mount_root SYSTEM LAYERS: mounts an overlay of SYSTEM, whose changes go to the directory LAYERS, and changes to it.
mount_root() {
  cd "$2" || return
  mkdir -p upper work root
  mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root
  cd root || return
  mount -t proc proc proc
  mount -t sysfs -o ro sysfs sys
  mount -t tmpfs -o mode=755 tmpfs run
  mount -t tmpfs -o mode=755 tmpfs dev
  cp -a /dev/{null,zero,full,random,urandom,tty,fuse,fd,stdin,stdout,stderr} dev/
  mkdir -m 1777 dev/shm
  ip link set lo up
}

# share ro|rw DIRECTORY: makes a directory of this machine visible at the same path, without the mounts below it.
share() {
  mkdir -p ".$2"
  mount --bind -o "$1" "$2" ".$2"
}

# Unlike chroot, this makes the current directory the real root of the namespace, and releases the mounts of other tests.
enter_root() {
  pivot_root . mnt
  hash -r
  umount --lazy /mnt
}
