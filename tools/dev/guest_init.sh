#!/bin/busybox sh
# shellcheck shell=sh
# The first process of the machine that guest.py boots. It builds a root file system in memory from the directories that
# /shares lists ("TAG ro|rw PATH"), and runs /job in it.
/bin/busybox --install -s /bin
export PATH=/bin
set -e
trap 'echo "guest_init.sh failed"; poweroff -f' EXIT
for module in /modules/*.ko; do insmod "$module"; done

mkdir /new
mount -t tmpfs -o mode=755,size=90% root /new
cd /new
mkdir -p proc sys dev run mnt root var
mkdir -m 1777 tmp var/tmp
for name in bin sbin lib lib64; do ln -s "usr/$name" "$name"; done
mount -t proc proc proc
mount -t sysfs sysfs sys
mount -t fusectl fusectl sys/fs/fuse/connections
mount -t devtmpfs devtmpfs dev
mkdir -m 1777 dev/shm
mkdir dev/pts
mount -t devpts devpts dev/pts
chmod 666 dev/fuse
ln -s /proc/self/fd dev/fd
ln -s fd/0 dev/stdin
ln -s fd/1 dev/stdout
ln -s fd/2 dev/stderr
while read -r tag access path; do
  cache=loose
  [ "$access" = ro ] || cache=none
  mkdir -p "/new$path"
  mount -t 9p -o "$access,trans=virtio,version=9p2000.L,msize=512000,cache=$cache" "$tag" "/new$path"
done </shares
ip link set lo up
hostname localhost
cp /job /bin/busybox /new/
exec switch_root /new /bin/bash -c 'bash /job; /busybox poweroff -f'
