#!/usr/bin/env python3
"""The speed of a warm shuffled epoch with each value of the mount option lookupcache.

  ROOT=CHECKOUT TRAINFS_BUILD=BUILD warm_epoch.py DIR [--classes N] [--files N] [--bytes N] [--rounds N] [--user UID]

One process opens, reads and closes files whose paths have five components. The three mounts take turns, and the
result is the median of the rounds. It fails if lookupcache=none reaches less than 0.4 of the speed of
lookupcache=all, which needs Linux 6.16.

The cluster is created in DIR, an empty directory, and is shut down afterwards. Let nothing else run meanwhile.
"""

import argparse
import collections
import os
import random
import statistics
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

sys.path.insert(0, f"{os.path.dirname(os.path.dirname(os.path.realpath(__file__)))}/lib/harness")
from memory import minicluster

MODES = ("all", "lease", "none")
RATIO_MIN = 0.4


def write(path, data):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(data)


def counts(mount):
    lines = (line.split() for line in os.getxattr(mount, "system.trainfs.stats").decode().splitlines())
    return collections.Counter({line[1]: int(line[2]) for line in lines if line[0] == "timer"})


def epoch(mount, names, user):
    """Returns the files per second, and the requests."""
    paths = [f"{mount}/{name}" for name in random.sample(names, len(names))]
    before = counts(mount)
    os.seteuid(user)
    started = time.perf_counter()
    for path in paths:
        with open(path, "rb") as file:
            file.read()
    took = time.perf_counter() - started
    os.seteuid(0)
    return len(paths) / took, counts(mount) - before


def measure(top, args):
    names = [f"datasets/images/train/class{each}/{n}.jpg" for each in range(args.classes) for n in range(args.files)]
    data = os.urandom(args.bytes)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda name: write(Path(top, "writer", name), data), random.sample(names, len(names))))
    runs = {mode: [] for mode in MODES}
    for _ in range(2 + args.rounds):
        for mode in MODES:
            runs[mode].append(epoch(f"{top}/{mode}", names, args.user))
    speeds = {mode: statistics.median(speed for speed, _ in runs[mode][2:]) for mode in MODES}
    print(f"{'lookupcache':12} {'files/s':>8} {'ratio':>6}  requests per file in the last epoch")
    for mode in MODES:
        spent = sorted(runs[mode][-1][1].items())
        requests = ", ".join(f"{name} {count / len(names):.2f}" for name, count in spent)
        print(f"{mode:12} {speeds[mode]:8.0f} {speeds[mode] / speeds['all']:6.2f}  {requests}")
    return speeds["none"] / speeds["all"]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", help="an empty directory")
    parser.add_argument("--classes", type=int, default=100, help="directories (default: 100)")
    parser.add_argument("--files", type=int, default=50, help="in each directory (default: 50)")
    parser.add_argument("--bytes", type=int, default=100_000, help="of each file (default: 100000)")
    parser.add_argument("--rounds", type=int, default=7, help="warm epochs on each mount (default: 7)")
    parser.add_argument("--user", type=int, default=0, help="the reader, who needs access to DIR (default: root)")
    args = parser.parse_args()
    top = os.path.realpath(args.dir)
    cluster = f"{top}/cluster"
    minicluster("up", cluster, "--osts", "2", "--mount", f"{top}/writer")
    try:
        for mode in MODES:
            minicluster("up", cluster, "--mount", f"{top}/{mode}", "-o", f"nolocal_reads,lookupcache={mode}")
        ratio = measure(top, args)
    finally:
        minicluster("down", cluster)
    if ratio < RATIO_MIN:
        sys.exit(f"FAILED: lookupcache=none reaches {ratio:.2f} of lookupcache=all, less than {RATIO_MIN}")


if __name__ == "__main__":
    main()
