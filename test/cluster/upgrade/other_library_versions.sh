# The libraries can be replaced after the build. With a libraft that copies entries, acknowledged mutations survive a
# crash. With a libraft that changes them, or an LMDB with another format, the servers refuse to start.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
cluster_without all # Other replicas would hide what one MDS loses.
# shellcheck source=test/lib/harness/upgrades.sh
. "$ROOT/test/lib/harness/upgrades.sh"
read -ra raft_flags < <(pkg-config --cflags raft; echo)
gcc -shared -fPIC "${raft_flags[@]}" "$ROOT/test/lib/preload/other_libraries.c" -o other.so
with() { TRAINFS_OTHER_LIBRARY=$1 LD_PRELOAD=$WORK/other.so ASAN_OPTIONS=verify_asan_link_order=0 "${@:2}"; }

start_cluster 1
minicluster stop mds0
minicluster stop ost0
fails_with "cannot read back what it logs" with lossy_raft minicluster start mds0
fails_with "LMDB 1.0.0 has a different file format" with lmdb_1 minicluster start mds0
fails_with "LMDB 1.0.0 has a different file format" with lmdb_1 minicluster start ost0

with copying_raft minicluster start mds0
minicluster start ost0
mkdir "$mnt"/directory{1..50}
minicluster kill mds0
minicluster start mds0
minicluster remount "$mnt"
found=$(find "$mnt" -name 'directory*' | wc -l)
[ "$found" = 50 ] || fail "$found of 50 directories are left"
