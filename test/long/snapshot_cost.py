#!/usr/bin/env python3
"""What it costs to create, compare and delete a snapshot of many small files, with three MDS replicas.

  ROOT=CHECKOUT TRAINFS_BUILD=BUILD snapshot_cost.py DIR [--files N] [--directories N,...] [--layout OPTIONS]

It makes --files (100,000) files in each number of --directories (1 and 1,000). For each command it prints the MDS
requests and the time per file, and the 99th percentile of an uncached stat on another mount meanwhile. It fails only
if a count of files is wrong. BUILD may be that of an earlier release.

The cluster is made in DIR, an empty directory, and goes down afterwards.
"""

import argparse
import json
import multiprocessing.pool
import os
import shlex
import subprocess
import time
from pathlib import Path

from costs import TFS, count_mds_requests, minicluster, require

CONTENT = b"x" * 100
STAT_PAUSE_SECONDS = 0.01


def calls_of(mount, timer):
    lines = (line.split() for line in os.getxattr(mount, "system.trainfs.stats").decode().splitlines())
    return sum(int(line[2]) for line in lines if line[1:2] == [timer])


def write_files(top, numbers, directories):
    for number in numbers:
        Path(f"{top}/{number % directories}/{number}").write_bytes(CONTENT)


def count_files(top):
    return sum(len(os.listdir(f"{top}/{directory}")) for directory in os.listdir(top))


class Bench:
    def __init__(self, args):
        self.args = args
        top = os.path.realpath(args.dir)
        self.cluster = f"{top}/cluster"
        self.mount, self.observer, self.writer = (f"{top}/{name}" for name in ("mount", "observer", "writer"))

    def start(self):
        mounts = ("--mount", self.mount, "--mount", self.observer)
        minicluster("up", self.cluster, "--mds", "3", "--osts", "2", "--no-manager", "--metrics", *mounts)
        minicluster("mount", self.cluster, self.writer, "-o", "async_dirops,writeback")
        Path(self.mount, "probe").touch()
        if self.args.layout:
            subprocess.run([TFS, "setstripe", *shlex.split(self.args.layout), self.mount], check=True)

    def fill(self, name, directories):
        top, files, processes = f"{self.writer}/{name}", self.args.files, self.args.processes
        for directory in range(directories):
            os.makedirs(f"{top}/{directory}")
        with multiprocessing.Pool(processes) as pool:
            pool.starmap(
                write_files, [(top, range(first, files, processes), directories) for first in range(processes)]
            )
        minicluster("remount", self.cluster, self.writer)  # It reports everything, and drops its delegations.

    def count_requests(self):
        """Those of the measured mount. Its own statistics leave out tree steps, so the MDSs count what it executes."""
        executed = count_mds_requests(self.cluster, call="execute")
        return executed - calls_of(self.writer, "mds.changes") + calls_of(self.mount, "mds.questions")

    def time_stat(self):
        """Seconds, or None if the observer has answered from its cache."""
        os.utime(f"{self.writer}/probe")
        before, started = calls_of(self.observer, "mds.questions"), time.monotonic()
        os.stat(f"{self.observer}/probe")
        seconds = time.monotonic() - started
        return seconds if calls_of(self.observer, "mds.questions") > before else None

    def measure(self, verb, *words):
        """Returns what the command has printed."""
        minicluster("remount", self.cluster, self.mount)
        with multiprocessing.pool.ThreadPool(1) as pool:
            before, stats = self.count_requests(), []
            running = pool.apply_async(run_timed, ([TFS, "snapshot", verb, *words],))
            while not running.ready():
                stats.append(self.time_stat())
                time.sleep(STAT_PAUSE_SECONDS)
            printed, seconds = running.get()
        files, stats = self.args.files, sorted(each for each in stats if each is not None)
        latency = f"{stats[len(stats) * 99 // 100] * 1000:.1f} ms" if stats else "unknown"
        print(
            f"  {verb:6} {(self.count_requests() - before) / files:7.4f} requests and {seconds / files * 1e6:7.1f} us"
            f" per file, {seconds:6.1f} s; stat p99 {latency} of {len(stats)}",
            flush=True,
        )
        return printed

    def run(self, directories):
        files, name = self.args.files, f"tree-{directories}"
        top, started = f"{self.mount}/{name}", time.monotonic()
        self.fill(name, directories)
        print(f"{files} files in {directories} directories, made in {time.monotonic() - started:.1f} s", flush=True)
        require("files cloned", json.loads(self.measure("create", "--json", top, "v1"))["files"], files)
        require("files in the snapshot", count_files(f"{top}/.snapshots/v1"), files)
        os.unlink(f"{top}/0/0")
        require("differences", len(self.measure("diff", top, "v1").splitlines()), 1)
        self.measure("delete", top, "v1")
        require("snapshots left", int(os.path.exists(f"{top}/.snapshots")), 0)
        require("files left", count_files(top), files - 1)


def run_timed(command):
    started = time.monotonic()
    printed = subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout
    return printed, time.monotonic() - started


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", help="an empty directory")
    parser.add_argument("--files", type=int, default=100_000)
    parser.add_argument("--directories", type=lambda text: list(map(int, text.split(","))), default=[1, 1_000])
    parser.add_argument("--processes", type=int, default=4, help="that make the files")
    parser.add_argument("--layout", default="", help="options of tfs setstripe, such as --layout='-E 64K -L mdt -E -1'")
    bench = Bench(parser.parse_args())
    try:
        bench.start()
        for directories in bench.args.directories:
            bench.run(directories)
    finally:
        minicluster("down", bench.cluster)


if __name__ == "__main__":
    main()
