# Targets on XFS: speculative preallocation is not charged to files, and full targets keep their reserves through a restart.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without mds-replicas copies # Each server must start on its own full disk.
# shellcheck source=test/lib/harness/xfs.sh
. "$ROOT/test/lib/harness/xfs.sh"
mount_xfs "$cluster/mds0" 400M
mount_xfs "$cluster/ost0" 2G
start_cluster 1 "$mnt" "$WORK/other"

# Each file gets 9 MiB in order, for which XFS allocates 16. The client asks the OST for the size of a file that was not
# written in order only.
python3 - "$mnt" <<'PYTHON'
import os, sys
MIB = 1 << 20
endings = {
    "header_last": lambda fd: os.pwrite(fd, b"header", 0),
    "write_after_hole": lambda fd: os.pwrite(fd, b"trailer", 40 * MIB),
    "extended": lambda fd: (os.pwrite(fd, b"header", 0), os.ftruncate(fd, 40 * MIB), os.pwrite(fd, b"x", 12 * MIB)),
}
for name, end in endings.items():
    fd = os.open(f"{sys.argv[1]}/{name}", os.O_WRONLY | os.O_CREAT)
    os.lseek(fd, 4096, os.SEEK_SET)
    for _ in range(9):
        os.write(fd, b"x" * MIB)
    end(fd)
    os.close(fd)
PYTHON
counts_9_mib() {
  local kib
  kib=$(($(stat -c %b "$WORK/other/$1") / 2))
  echo "$1 counts as $kib KiB"
  ((kib >= 9 * 1024 && kib <= 9 * 1024 + 256))
}
for name in header_last write_after_hole extended; do until_true 60 counts_9_mib $name; done

# The OSS refills the reserve of its index if the disk has space for the missing part, but not for the whole.
minicluster stop ost0
index=$cluster/ost0/index/data.mdb
fallocate --punch-hole -o 6M -l 4M "$index"
leave_free "$cluster/ost0" $((10 << 20))
minicluster start ost0
(($(stat -c %b "$index") >= 16 * 2048)) || fail "the index has only $(stat -c %b "$index") blocks"

# Both servers start on disks that have no free block.
minicluster stop ost0
minicluster stop mds0
fill_up "$cluster/mds0"
fill_up "$cluster/ost0"
minicluster start mds0
minicluster start ost0
mkdir "$mnt/directory" || fail "the MDT has lost its reserve"
rm "$mnt"/{header_last,write_after_hole,extended} || fail "files cannot be removed from full targets"
until_true 60 no_objects
writable() { dd if=/dev/zero of="$mnt/again" bs=1M count=4 conv=fsync status=none 2>/dev/null; }
until_true 60 writable
rm "$cluster/mds0/filler" # The check of the MDT at the end may need space.
