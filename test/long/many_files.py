#!/usr/bin/env python3
"""Very many files on one mount: how long it takes to make, list, look at, open and remove them, and what is kept of them in memory.

  ROOT=CHECKOUT TRAINFS_BUILD=BUILD many_files.py DIR [--files N] [--directories N,...] [--processes N] [-o OPTIONS]

Makes --files (1,000,000) empty files in each number of --directories (1 and 1,000), by --processes (4). For each tree it prints what
the steps take, and the memory of client and MDS (RssAnon: without what is mapped from files, as the MDT is) before the
mount is made anew and after it has seen everything. It fails when client or MDS needs more than 1 GiB, or the MDS 1 KiB more per file.

The cluster is made in DIR, an empty directory, and goes down afterwards.
"""
import argparse
import contextlib
import multiprocessing
import os
import sys
import time

sys.path[:0] = [f"{os.path.dirname(os.path.dirname(os.path.realpath(__file__)))}/lib/{folder}"
                for folder in ("harness", "model", "preload")]
from memory import memory, minicluster  # noqa: E402

BYTES_MAX, MDS_BYTES_PER_FILE_MAX = 1 << 30, 1 << 10


def part(act, top, numbers, directories):
    for number in numbers:
        act(f"{top}/{number % directories}/{number}")


def make(path):
    os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644))


def open_and_close(path):
    os.close(os.open(path, os.O_RDONLY))


def listed(top):
    return sum(len(os.listdir(f"{top}/{directory}")) for directory in os.listdir(top))


@contextlib.contextmanager
def timed(what, files):
    started = time.monotonic()
    yield
    seconds = time.monotonic() - started
    print(f"  {what:7} {seconds:7.1f} s  {files / seconds:9.0f} a second", flush=True)


def run(cluster, mount, files, directories, processes):
    """Whether the memory is within its bounds."""
    def on_each(act):
        with multiprocessing.Pool(processes) as pool:
            pool.starmap(part, [(act, top, range(who, files, processes), directories) for who in range(processes)])

    top = f"{mount}/{directories}"
    print(f"{files} files in {directories} directories", flush=True)
    with timed("make", files):
        os.mkdir(top)
        for directory in range(directories):
            os.mkdir(f"{top}/{directory}")
        on_each(make)
    minicluster("remount", cluster, mount)
    before = memory(cluster)
    with timed("list", files):
        if (found := listed(top)) != files:
            sys.exit(f"{found} files are listed")
    with timed("stat", files):
        on_each(os.stat)
    with timed("open", files):
        on_each(open_and_close)
    after = memory(cluster)
    growth = (after["mds0"] - before["mds0"]) / files
    for name in "client0", "mds0":
        print(f"  {name:7} {before[name] >> 20} MiB, then {after[name] >> 20} MiB", flush=True)
    print(f"  mds0 needs {growth:.0f} bytes more for a file", flush=True)
    with timed("remove", files):
        on_each(os.unlink)
        for directory in range(directories):
            os.rmdir(f"{top}/{directory}")
        os.rmdir(top)
    return max(after["client0"], after["mds0"]) <= BYTES_MAX and growth <= MDS_BYTES_PER_FILE_MAX


def main():
    parser = argparse.ArgumentParser(prog="many_files.py", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", help="an empty directory")
    parser.add_argument("--files", type=int, default=1_000_000)
    parser.add_argument("--directories", type=lambda text: list(map(int, text.split(","))), default=[1, 1_000])
    parser.add_argument("--processes", type=int, default=4)
    parser.add_argument("-o", dest="options", default="", help="mount options")
    args = parser.parse_args()
    cluster, mount = f"{os.path.realpath(args.dir)}/cluster", f"{os.path.realpath(args.dir)}/mount"
    minicluster("up", cluster, "--osts", "1", "--mount", mount, "-o", args.options)
    try:
        good = [run(cluster, mount, args.files, directories, args.processes) for directories in args.directories]
    finally:
        minicluster("down", cluster)
    if not all(good):
        sys.exit("FAILED: too much memory")


if __name__ == "__main__":
    main()
