#!/usr/bin/env python3
"""A file is read over and over, each time from the OSTs: what that leaves in memory.

  ROOT=CHECKOUT TRAINFS_BUILD=BUILD streaming.py DIR [--gigabytes N] [--file-mib N] [-o OPTIONS]

Prints the memory of each node (RssAnon) before and after --gigabytes (100) were read. It fails when the client needs more than
300 MiB and its memory cache of 64 MiB then, or an OSS that has nothing to do more than 50 MiB.

The cluster is made in DIR, an empty directory, and goes down afterwards. The short form is
test/cluster/data_path/streaming_leaves_no_memory.sh.
"""
import argparse
import os
import sys
import time

sys.path[:0] = [f"{os.path.dirname(os.path.dirname(os.path.realpath(__file__)))}/lib/{folder}"
                for folder in ("harness", "model", "preload")]
from memory import memory, minicluster  # noqa: E402

PIECE_BYTES = 1 << 20
CACHE_BYTES = 64 << 20
BYTES_MAX = {"client": (300 << 20) + CACHE_BYTES, "ost": 50 << 20}  # by kind of node; of others it does not matter


def write(path, file_bytes):
    with open(path, "wb", buffering=0) as file:
        for _ in range(file_bytes // PIECE_BYTES):
            file.write(os.urandom(PIECE_BYTES))


def read(path):
    """Without what the kernel has of it."""
    piece = bytearray(PIECE_BYTES)
    with open(path, "rb", buffering=0) as file:
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        while file.readinto(piece):
            pass


def too_much(used):
    """Names of the nodes that need more than they may."""
    return [name for name, many in used.items() if many > BYTES_MAX.get(name.rstrip("0123456789"), many)]


def main():
    parser = argparse.ArgumentParser(prog="streaming.py", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", help="an empty directory")
    parser.add_argument("--gigabytes", type=int, default=100)
    parser.add_argument("--file-mib", type=int, default=1024, help="size of the file")
    parser.add_argument("-o", dest="options", default="", help="mount options")
    args = parser.parse_args()
    cluster, mount = f"{os.path.realpath(args.dir)}/cluster", f"{os.path.realpath(args.dir)}/mount"
    minicluster("up", cluster, "--mount", mount, "-o", f"memory_cache={CACHE_BYTES},stream_min=16M,{args.options}")
    try:
        before = memory(cluster)
        write(f"{mount}/file", args.file_mib << 20)
        started = time.monotonic()
        for _ in range(-(-args.gigabytes * 10**9 // (args.file_mib << 20))):
            read(f"{mount}/file")
        print(f"{args.gigabytes} GB in {time.monotonic() - started:.0f} s")
        after = memory(cluster)
        for name, used in after.items():
            print(f"  {name:8} {before[name] / 2**20:6.1f} MiB, then {used / 2**20:6.1f} MiB")
    finally:
        minicluster("down", cluster)
    if names := too_much(after):
        sys.exit(f"FAILED: too much memory: {', '.join(names)}")


if __name__ == "__main__":
    main()
