#!/usr/bin/env python3
"""What the trash costs a removal, and what a large trash costs a listing.

  TRAINFS_BUILD=BUILD trash_cost.py DIR [--pairs N] [--files N] [--others N]

It removes a tree of --files (2,000) small files with rm -r, in --pairs (7) alternating pairs with the trash on and off.
It prints the files per second and the leader's CPU time per file, and the CPU time of the later purge. Then it lists
the trash of one directory beside --others (10,000) other entries, and beside ten times as many.

It fails if the trash costs a removal more than a fifth, or if the larger trash slows the listing down by half. Run it
as root on an idle machine. The cluster is that of `tools/bench --cpu`. It is made in DIR, and goes down afterwards.
"""

import argparse
import json
import os
import sys
import time
from pathlib import Path
from statistics import median

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "bench" / "driver"))
from commands import BenchError, output, run
from cpu_system import TimedCluster
from cpu_workloads import cpu_time, create, sync_directory

CONTENT = b"x" * 4096
FILES_PER_DIRECTORY = 100
LISTINGS, FACTOR = 21, 10
LOSS_MAX, LISTING_RATIO_MAX = 0.2, 1.5
IDLE_SECONDS, IDLE_LOAD, IDLE_ATTEMPTS = 0.2, 0.05, 300


class Bench:
    def __init__(self, cluster, log):
        self.cluster, self.log, self.mount = cluster, log, Path(cluster.mount)
        self.leader = cluster.leader()
        self.clock = cluster.mds_clock(self.leader)

    def tfs(self, *words):
        run(self.cluster.tfs(*map(str, words)), self.log)

    def count_kept(self, path):
        if not (listed := output(*self.cluster.tfs("trash", "list", "--json", str(path)))):
            raise BenchError(f"cannot list the trash of {path}")
        return sum(each["files"] for each in json.loads(listed)["removals"])

    def require_kept(self, path, wanted):
        if (found := self.count_kept(path)) != wanted:
            raise BenchError(f"the trash has {found} files of {path}, not {wanted}")

    def await_idle(self):
        """The leader destroys objects after the calls have returned."""
        for _ in range(IDLE_ATTEMPTS):
            with cpu_time(leader=self.clock) as seconds:
                time.sleep(IDLE_SECONDS)
            if seconds["leader"] < IDLE_LOAD * IDLE_SECONDS:
                return
        raise BenchError("the leader stays busy")

    def fill(self, top, files, write):
        for number in range(files):
            directory = top / str(number // FILES_PER_DIRECTORY)
            if number % FILES_PER_DIRECTORY == 0:
                directory.mkdir(parents=True)
            write(directory / str(number))
        for directory in top.iterdir():
            sync_directory(directory)

    def remove_tree(self, files, is_kept):
        """Returns the files per second, and the leader's CPU microseconds per file for the removal and the purge."""
        top = self.mount / "tree"
        self.tfs("set_param", f"trash={'24h' if is_kept else 'off'}", "trash-min-age=0", self.mount)
        self.fill(top, files, lambda path: path.write_bytes(CONTENT))
        self.await_idle()
        with cpu_time(leader=self.clock) as removal:
            began = time.perf_counter()
            run(["rm", "-r", str(top)], self.log)
            sync_directory(self.mount)
            rate = files / (time.perf_counter() - began)
            self.await_idle()
        self.require_kept(top, files if is_kept else 0)
        purge = {"leader": 0}
        if is_kept:
            with cpu_time(leader=self.clock) as purge:
                self.tfs("set_param", "trash=off", self.mount)
                self.await_purge(top)
                self.await_idle()
        return rate, removal["leader"] * 1e6 / files, purge["leader"] * 1e6 / files

    def await_purge(self, top):
        for _ in range(IDLE_ATTEMPTS):
            self.await_idle()
            if self.count_kept(top / "0") == 0:
                return
        raise BenchError("the trash is not purged")

    def compare_removals(self, pairs, files):
        """Returns what has missed its limit."""
        rates, costs = [], []
        for pair in range(pairs):
            turns = {is_kept: self.remove_tree(files, is_kept) for is_kept in (pair % 2 == 0, pair % 2 != 0)}
            (rate_on, cpu_on, purge), (rate_off, cpu_off, _) = turns[True], turns[False]
            print(
                f"on: {rate_on:6.0f} files/s, {cpu_on:5.1f} CPU us/file, and {purge:5.1f} to purge;"
                f"  off: {rate_off:6.0f} files/s, {cpu_off:5.1f} CPU us/file",
                flush=True,
            )
            rates.append(rate_on / rate_off)
            costs.append(cpu_on / cpu_off)
        rate, cost = median(rates), median(costs)
        print(f"the median of on/off: {rate:.2f} for the files per second, {cost:.2f} for the leader's CPU time")
        return ["the speed of rm -r"] * (rate < 1 - LOSS_MAX) + ["the leader's CPU time"] * (cost > 1 + LOSS_MAX)

    def time_listing(self, path, others):
        self.require_kept(self.mount / "others", others)
        self.await_idle()
        times = []
        with cpu_time(leader=self.clock) as seconds:
            for _ in range(LISTINGS):
                began = time.perf_counter()
                self.require_kept(path, FILES_PER_DIRECTORY)
                times.append(time.perf_counter() - began)
        cpu = seconds["leader"] / LISTINGS
        print(f"a listing beside {others} files: {median(times) * 1e3:.1f} ms, {cpu * 1e6:.0f} CPU us of the leader")
        return median(times)

    def compare_listings(self, others):
        """Returns what has missed its limit."""
        listed, template, beside = (self.mount / name for name in ("listed", "template", "others"))
        self.tfs("set_param", "trash=24h", self.mount)
        self.fill(listed, FILES_PER_DIRECTORY, create)
        self.tfs("rm", "-r", listed / "0")
        self.fill(template, others, create)
        beside.mkdir()
        times = []
        for count in range(1, FACTOR + 1):
            self.tfs("clone", template, beside / str(count))
            self.tfs("rm", "-r", beside / str(count))
            if count in (1, FACTOR):
                times.append(self.time_listing(listed, count * others))
        return ["the time of a listing"] * (times[1] > LISTING_RATIO_MAX * times[0])


def measure(args, log):
    cluster = TimedCluster("trainfs", args.dir.resolve() / "cluster")
    try:
        cluster.up(log)
        bench = Bench(cluster, log)
        missed = bench.compare_removals(args.pairs, args.files) + bench.compare_listings(args.others)
        if cluster.leader() != bench.leader:
            raise BenchError("another MDS became the leader during the measurement")
    finally:
        cluster.down(log)
    if missed:
        sys.exit(f"FAILED: over the limit: {', '.join(missed)}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", type=Path, help="an empty directory")
    parser.add_argument("--pairs", type=int, default=7)
    parser.add_argument("--files", type=int, default=2000)
    parser.add_argument("--others", type=int, default=10_000)
    args = parser.parse_args()
    if not args.dir.is_dir() or os.listdir(args.dir):
        parser.error(f"{args.dir} is not an empty directory")
    with open(args.dir / "log", "w") as log:
        try:
            measure(args, log)
        except BenchError as error:
            sys.exit(f"FAILED: {error}; see {log.name}")


if __name__ == "__main__":
    main()
