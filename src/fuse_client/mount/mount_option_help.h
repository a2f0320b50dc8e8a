// The options of -o, as the help of trainfs-client and of mount.trainfs lists them;
// mount.trainfs(8) says more.
#pragma once

namespace trainfs::client {

inline constexpr const char* kMountOptionHelp =
    "Mount options:\n"
    "  hard, soft             if a server is unreachable, wait (default) or fail with EIO\n"
    "  soft_timeout=SECONDS   with soft, how long to wait before failing (default: 60)\n"
    "  connect_timeout=SECONDS  how long to wait for an MDS when mounting (default: 10)\n"
    "  flock, localflock, noflock  file locks are cluster-wide (default), local, or disabled\n"
    "  lookupcache=lease|all|none  which directory entries the kernel caches (default:\n"
    "                         lease, which means those in use, for up to a second); all\n"
    "                         is faster, but can detach mounts on top of this one\n"
    "  entry_cache=N          directory entries that the client caches (default: 2097152)\n"
    "  [no]allow_other        let other users access the mount (default: on)\n"
    "  uring=off|auto|on      FUSE over io_uring: never (default), if available, or required\n"
    "  io_uring_q_depth=N     io_uring requests in flight per CPU, 16 to 1024\n"
    "  io_backend=auto|epoll  how data workers wait for OSTs: io_uring if it is allowed\n"
    "                         (default), or always epoll\n"
    "  readahead_kb=N         read-ahead per stripe, in KiB (default: 4096; 0 disables it)\n"
    "  memory_cache=SIZE|N%   memory for caching large files; the kernel reclaims it when\n"
    "                         it is needed (default: 50%; 0 disables it)\n"
    "  cache_dir=DIRECTORY    cache file data on a local disk, across remounts (default: off)\n"
    "  cache_size=SIZE        size of that cache, such as 500G (default: 80% of its disk)\n"
    "  node=NAME              this machine's name in the cluster map (default: host name)\n"
    "  rack=NAME              its rack (default: that of an OST on the same node); reads\n"
    "                         go to the nearest copy\n"
    "  [no]local_reads        read local OSTs directly, bypassing the OSS (default: on)\n"
    "  stream=auto|local|all|none  which large files bypass the page cache when read\n"
    "                         (default: auto, which means all; those on other machines\n"
    "                         go into the memory cache)\n"
    "  stream_min=SIZE        smallest file that goes into the memory cache; smaller ones\n"
    "                         use the page cache (default: 512M)\n"
    "  passthrough            let the kernel read files on local OSTs directly, without\n"
    "                         verifying checksums; requires ro\n"
    "  writeback              buffer small writes; they are lost if the client crashes\n"
    "                         before close or fsync\n"
    "  async_dirops           create and unlink files without waiting for the MDS; the\n"
    "                         latest ones are lost if the client crashes before fsync\n"
    "  threads=N              threads that serve FUSE requests (default: by CPU count)\n"
    "  data_workers=N         threads that transfer data to and from OSTs (default: 2)\n"
    "  lanes=N                connections per data worker and OSS data port (default: 1)\n"
    "  spin_us=N              microseconds that busy threads poll for work (default: 200)\n"
    "  log_file=FILE, log_level=LEVEL, metrics_listen=HOST:PORT\n"
    "  ro, rw, noatime, nosuid, nodev, noexec, remount, _netdev, nofail, ...  see mount(8)\n"
    "Switches also take a value (writeback=off); sizes and durations take units (4M, 10m).\n"
    "Examples:\n"
    "  mount -t trainfs mds1:/trainfs /mnt/trainfs\n"
    "  mount -t trainfs mds1:/trainfs/datasets /data -o ro,uring=auto,readahead_kb=16384\n"
    "  mds1:/trainfs /mnt/trainfs trainfs _netdev,nofail 0 0     (in /etc/fstab)\n";

}  // namespace trainfs::client
