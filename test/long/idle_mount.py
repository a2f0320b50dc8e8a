#!/usr/bin/env python3
"""What a second mount costs that holds everything in its caches and does nothing: a benchmark on one mount, with and without it.

  ROOT=CHECKOUT TRAINFS_BUILD=BUILD idle_mount.py DIR FSBENCH [--rounds N] [--scale F] [--allowed PERCENT]

FSBENCH is a program that runs as `FSBENCH DIRECTORY --remount COMMAND --scale F --json FILE`, and writes
{"rows": {name: {"value": number, "unit": text}}}. It runs --rounds times each way, in turns, and every other time the other way
is first. With the second mount, COMMAND lets that one list and read the whole tree again, so that its caches are full before
each part of the benchmark. Both ways memory is touched then: a virtual machine may have to get what was free for a while from
its host, and the idle mount's caches would take what the busy one has just given back. Prints the medians and their ratio.
Single runs differ by more than what is looked for, so it fails when three quarters of the runs beside the idle mount are slower
than the median without it by more than --allowed (5) percent.

The cluster is made in DIR, an empty directory, and goes down afterwards. Let nothing else run meanwhile.
"""
import argparse
import json
import os
import shlex
import statistics
import subprocess
import sys

sys.path[:0] = [f"{os.path.dirname(os.path.dirname(os.path.realpath(__file__)))}/lib/{folder}"
                for folder in ("harness", "model", "preload")]
from memory import minicluster  # noqa: E402

MINICLUSTER = f"{os.path.realpath(os.environ['ROOT'])}/tools/minicluster"
LATENCIES = ("us", "ms", "s")  # units of which less is better
# Lists and reads all, the second time from the caches.
FILL = "find {0} -type f -exec cat {{}} + >/dev/null && ls -lR {0} >/dev/null"
# More than the benchmark reads in one part.
TOUCH_MEMORY = shlex.join([sys.executable, "-c", "b'x' * (3 << 30)"])


def measured(program, busy, remount, scale, result):
    """What one run gives, as {row: (value, unit)}."""
    os.mkdir(busy)
    subprocess.run([program, busy, "--remount", remount, "--scale", str(scale), "--json", result],
                   check=True, stdout=subprocess.DEVNULL)
    os.rmdir(busy)
    with open(result) as file:
        return {name: (row["value"], row["unit"]) for name, row in json.load(file)["rows"].items()}


def speed(with_idle, alone, unit):
    """How fast it is with the idle mount: 1 is as fast as without."""
    return alone / with_idle if unit in LATENCIES else with_idle / alone


def compare(runs, allowed):
    """Prints a line for each row; gives the names of those that are too slow."""
    slow = []
    print(f"{'':28} {'alone':>12} {'idle mount':>12}  speed  best quarter", flush=True)
    for name, (_, unit) in runs[False][0].items():
        alone, with_idle = (statistics.median(run[name][0] for run in runs[idle]) for idle in (False, True))
        speeds = [speed(run[name][0], alone, unit) for run in runs[True]]
        best = statistics.quantiles(speeds, n=4, method="inclusive")[2]
        print(f"{name:28} {alone:12.1f} {with_idle:12.1f}  {speed(with_idle, alone, unit):5.2f}  {best:12.2f}  {unit}")
        if best < 1 - allowed / 100:
            slow.append(name)
    return slow


def main():
    parser = argparse.ArgumentParser(prog="idle_mount.py", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", help="an empty directory")
    parser.add_argument("fsbench", help="the benchmark")
    parser.add_argument("--rounds", type=int, default=7, help="at least 2 (default 7)")
    parser.add_argument("--scale", type=float, default=1, help="of the benchmark's sizes (default 1); less than 0.5 measures little but noise")
    parser.add_argument("--allowed", type=float, default=5, help="percent (default 5)")
    args = parser.parse_args()
    top = os.path.realpath(args.dir)
    cluster, busy, idle = f"{top}/cluster", f"{top}/busy", f"{top}/idle"
    remount = shlex.join([MINICLUSTER, "remount", cluster, busy])
    runs, idle_is_there = {False: [], True: []}, True
    # noatime: a mount that reports what it has just read does something.
    minicluster("up", cluster, "--osts", "2", "--mount", busy, "--mount", idle, "-o", "noatime")
    try:
        for number in range(args.rounds):
            for beside_idle in (False, True) if number % 2 == 0 else (True, False):
                if beside_idle != idle_is_there:
                    minicluster("start" if beside_idle else "stop", cluster, "client1")
                idle_is_there = beside_idle
                fill = [FILL.format(shlex.quote(idle))] if beside_idle else []
                command = " && ".join([remount, *fill, TOUCH_MEMORY])
                subprocess.run(TOUCH_MEMORY, shell=True, check=True)
                runs[beside_idle].append(measured(args.fsbench, f"{busy}/bench", command, args.scale, f"{top}/result.json"))
                print(f"round {number + 1} {'beside the idle mount' if beside_idle else 'alone'}: done", flush=True)
    finally:
        minicluster("down", cluster)
    if slow := compare(runs, args.allowed):
        sys.exit(f"FAILED: slower by more than {args.allowed:g} % beside an idle mount: {', '.join(slow)}")


if __name__ == "__main__":
    main()
