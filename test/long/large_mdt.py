#!/usr/bin/env python3
"""Measures how the cost of operations grows with the number of files on an MDT.

  ROOT=CHECKOUT [TRAINFS_BUILD=BUILD] large_mdt.py DIR [--files N,N] [--steps STEP,...]

For each size it makes a cluster in DIR with three MDSs, three copies and keys, loads empty files offline, measures the
steps, and removes the cluster. It needs root, restic, fincore, and `ninja -C BUILD test/long/fill-mdt`.

  start       from the start of all MDSs, after a clean stop, until one leads
  failover    from the death of the leader until a mkdir and an rmdir have succeeded
  lookup      stat of a file that the client has not seen
  create      of an empty file
  health, du  these commands of tfs; du once the totals are settled
  fsck        tfs fsck
  checkpoint  tfs backup run --class metadata
  cold        the command of --cold-scan, after the pages of all stores have been evicted

The last size may cost twice as much as the first. For fsck and checkpoint the limit is 1.2 times the ratio of the
sizes. These two and the cold scan must cause no election and no eviction; a client changes a directory meanwhile.
"""

import argparse
import contextlib
import json
import os
import random
import re
import shutil
import statistics
import subprocess
import sys
import time
import urllib.request
from pathlib import Path

from costs import ROOT, TFS, minicluster, require

# isort: split
import shapes

LOADER = f"{os.environ.get('TRAINFS_BUILD') or f'{ROOT}/build'}/test/long/fill-mdt"
STEPS = ("start", "failover", "lookup", "create", "health", "du", "fsck", "checkpoint", "cold")
MDSS = ("mds0", "mds1", "mds2")
TEMPLATES, SAMPLES, COMMAND_ROUNDS = 24, 500, 9
FILES_PER_DIRECTORY, DIRECTORIES_PER_GROUP = 1000, 100  # as in fill_mdt.cc
RATIO_MAX, LINEAR_RATIO_MAX = 2, 1.2
WAIT_SECONDS, PROBE_EVERY_SECONDS = 300, 0.1
CACHED_BYTES_MAX = 16 << 20  # of a store that counts as evicted
EVICTION = " is evicted: "


def seconds_of(action, *arguments):
    started = time.monotonic()
    action(*arguments)
    return time.monotonic() - started


def wait_for(what, condition):
    deadline = time.monotonic() + WAIT_SECONDS
    while not (result := condition()):
        if time.monotonic() > deadline:
            sys.exit(f"FAILED: timed out waiting for {what}")
        time.sleep(0.01)
    return result


def output_of(*command):
    return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout


def create_file(path):
    os.close(os.open(path, os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644))


class Cluster:
    """A minicluster with one mount."""

    def __init__(self, top):
        self.top, self.directory, self.mount = top, top / "cluster", top / "mount"
        self.mount.mkdir(parents=True)
        shapes.use_keys(self.directory)
        self.metrics = {}

    def run(self, verb, *arguments):
        return minicluster(verb, self.directory, *arguments)

    def nodes(self):
        return {node["name"]: node for node in json.loads(self.run("status", "--json"))}

    def create(self):
        shape = shapes.up_options("", allow_write_behind=False)  # A create must wait for the MDS.
        self.run("up", "--mds", "3", "--osts", "3", "--metrics", *shape, "--mount", self.mount)
        self.metrics = {name: node["metrics"] for name, node in self.nodes().items() if name in MDSS}

    def store(self, name):
        return self.directory / name / "mdt"

    def term_of(self, name):
        """The term in which that replica leads, or 0."""
        with contextlib.suppress(OSError), urllib.request.urlopen(f"http://{self.metrics[name]}/metrics") as reply:
            found = re.search(r"^trainfs_mds_leader_term\S* (\d+)$", reply.read().decode(), re.MULTILINE)
            return int(found[1]) if found else 0
        return 0

    def leader(self):
        """Waits for one, and returns its term and name."""
        return wait_for("a leader", lambda: max(((t, n) for n in MDSS if (t := self.term_of(n))), default=None))

    def settle(self):
        def is_healthy():
            return subprocess.run([TFS, "health", self.mount], check=False, capture_output=True).returncode == 0

        self.probe()
        wait_for("a healthy cluster", is_healthy)

    def probe(self):
        (self.mount / "probe").mkdir()
        (self.mount / "probe").rmdir()

    def evictions(self):
        return sum((self.directory / "log" / f"{name}.log").read_text().count(EVICTION) for name in MDSS)

    def directory_of(self, number):
        group, directory = divmod(number, DIRECTORIES_PER_GROUP)
        return self.mount / "loaded" / str(group) / str(directory)

    def load(self, files, through_mount):
        (self.mount / "templates").mkdir()
        for number in range(TEMPLATES):
            create_file(self.mount / "templates" / str(number))
        for number in range(files if through_mount else 0):
            directory, name = divmod(number, FILES_PER_DIRECTORY)
            if name == 0:
                self.directory_of(directory).mkdir(parents=True)
            create_file(self.directory_of(directory) / str(name))
        _, source = self.leader()
        self.run("down")
        if not through_mount:
            subprocess.run([LOADER, self.directory / source, str(files)], check=True)
        for name in MDSS:
            if name != source:
                self.copy_store(source, name)
        self.flush_stores(evict=False)
        self.run("up")
        self.settle()

    def copy_store(self, source, name):
        shutil.rmtree(self.store(name) / "log")
        parts = [self.store(source) / part for part in ("data.mdb", "data.sums", "checkpoint", "log")]
        subprocess.run(["cp", "-a", "--reflink=auto", *parts, self.store(name)], check=True)

    def cache_stores(self):
        """Some kernels reclaim idle pages although memory is free, and a large store is idle for longer."""
        paths = [self.store(name) / part for name in MDSS for part in ("data.mdb", "data.sums")]
        subprocess.run(["cat", *paths], stdout=subprocess.DEVNULL, check=True)

    def flush_stores(self, evict):
        """The MDSs must be down: the kernel does not evict pages that are mapped."""
        for name in MDSS:
            path = self.store(name) / "data.mdb"
            with path.open("rb") as file:
                os.fsync(file.fileno())
                if evict:
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            if evict and int(output_of("fincore", "--bytes", "--noheadings", "--output=RES", path)) > CACHED_BYTES_MAX:
                sys.exit(f"FAILED: {path} is still in memory; is it on a tmpfs?")


class Steps:
    """Each step is a method that returns seconds."""

    def __init__(self, cluster, files, args):
        self.cluster, self.files, self.args = cluster, files, args
        self.created = 0
        self.scans = {}  # what happened during each

    def start(self):
        def start_all():
            self.cluster.run("start", "mds")
            self.cluster.leader()

        times = []
        for _ in range(self.args.rounds):
            self.cluster.run("stop", "mds")
            times.append(seconds_of(start_all))
            self.cluster.settle()
        return statistics.median(times)

    def failover(self):
        times = []
        for _ in range(self.args.rounds):
            _, leader = self.cluster.leader()
            self.cluster.run("kill", leader)
            times.append(seconds_of(self.cluster.probe))
            self.cluster.run("start", leader)
            self.cluster.settle()
        return statistics.median(times)

    def sample(self, name):
        """Paths in different directories, so that prefetching cannot help. The client has seen only the directories."""
        self.cluster.run("remount", self.cluster.mount)
        firsts = range(0, self.files, FILES_PER_DIRECTORY)
        numbers = random.Random(1).sample(firsts, min(SAMPLES, len(firsts)))
        paths = [self.cluster.directory_of(number // FILES_PER_DIRECTORY) / name for number in numbers]
        for path in paths:
            path.parent.stat()
        return paths

    def lookup(self):
        paths = self.sample("0")
        return statistics.median(seconds_of(os.stat, path) for path in paths)

    def create(self):
        paths = self.sample("new")
        self.created += len(paths)
        return statistics.median(seconds_of(create_file, path) for path in paths)

    def health(self):
        return statistics.median(
            seconds_of(output_of, TFS, "health", self.cluster.mount) for _ in range(COMMAND_ROUNDS)
        )

    def du(self):
        def totals():
            return json.loads(output_of(TFS, "du", "--json", self.cluster.mount / "loaded"))[0]

        settled = wait_for("settled totals", lambda: (found := totals())["settled"] and found)
        require("the source of tfs du", settled["source"], "totals")
        require("the files that tfs du counts", settled["files"], self.files + self.created)
        return statistics.median(seconds_of(totals) for _ in range(COMMAND_ROUNDS))

    def fsck(self, step="fsck"):
        seconds, output = self.scan(step, "fsck", "--json", self.cluster.mount)
        records = [entry["records"] for entry in json.loads(output) if "records" in entry]
        require("replicas whose check saw all files", sum(count >= 2 * self.files for count in records), len(MDSS))
        return seconds

    def checkpoint(self, step="checkpoint"):
        policy, repository = self.cluster.top / f"{step}.toml", self.cluster.top / f"{step}-repository"
        repository.mkdir()
        policy.write_text(f'source = "{self.cluster.mount}"\n[destination.disk]\npath = "{repository}"\n')
        return self.scan(step, "backup", "--policy", policy, "run", "--class", "metadata")[0]

    def find(self, step):
        seconds, output = self.scan(step, "find", self.cluster.mount / "loaded", "-size", "-1", "-name", "0")
        directories = -(-self.files // FILES_PER_DIRECTORY)
        require("the files that tfs find prints", len(output.splitlines()), directories)
        return seconds

    def cold(self):
        self.cluster.run("stop", "mds")
        self.cluster.flush_stores(evict=True)
        self.cluster.run("start", "mds")
        self.cluster.settle()
        return getattr(self, self.args.cold_scan)("cold")

    def scan(self, step, *arguments):
        """Runs tfs while a client works. Returns the seconds and the output."""
        term, evictions = self.cluster.leader()[0], self.cluster.evictions()
        statuses = [Path(f"/proc/{node['pid']}/status") for name, node in self.cluster.nodes().items() if name in MDSS]
        slowest = kibibytes = 0
        path = self.cluster.top / f"{step}.out"
        started = time.monotonic()
        with path.open("w") as output, subprocess.Popen([TFS, *arguments], stdout=output) as command:
            while command.returncode is None:
                slowest = max(slowest, seconds_of(self.cluster.probe))
                kibibytes = max(kibibytes, *(int(re.search(r"RssAnon:\s*(\d+)", s.read_text())[1]) for s in statuses))
                with contextlib.suppress(subprocess.TimeoutExpired):
                    command.wait(PROBE_EVERY_SECONDS)
        seconds = time.monotonic() - started
        self.cluster.probe()
        self.scans[step] = {
            "elections": self.cluster.leader()[0] - term,
            "evictions": self.cluster.evictions() - evictions,
            "slowest mkdir and rmdir, ms": round(slowest * 1000),
            "largest MDS, anonymous MiB": kibibytes >> 10,
        }
        print(f"  {step}: {self.scans[step]}", flush=True)
        require(f"the exit status of {step}, whose output is in {path}", command.returncode, 0)
        return seconds, path.read_text()


def require_evictions_are_counted(cluster):
    before = cluster.evictions()
    output_of(TFS, "clients", "evict", f"{os.uname().nodename}:{cluster.mount}", cluster.mount)
    wait_for("an eviction in the log", lambda: cluster.evictions() > before)


def measure(top, files, args):
    """Returns the seconds of each step, and what happened during the scans."""
    print(f"{files:,} files", flush=True)
    cluster = Cluster(top)
    os.environ["RESTIC_CACHE_DIR"] = str(top / "restic-cache")
    steps, seconds = Steps(cluster, files, args), {}
    try:
        cluster.create()
        loading = seconds_of(cluster.load, files, args.through_mount)
        store_bytes = (cluster.store("mds0") / "data.mdb").stat().st_size
        print(
            f"  loaded and copied in {loading:.1f} s; the store has {store_bytes // files} bytes per file", flush=True
        )
        for step in args.steps:
            if step != "cold":
                cluster.cache_stores()
            seconds[step] = getattr(steps, step)()
            print(f"  {step}: {seconds[step]:.6f} s", flush=True)
        require_evictions_are_counted(cluster)
    finally:
        cluster.run("down")
    shutil.rmtree(top)
    return seconds, steps.scans


def report(sizes, results, judges_time):
    """Prints the table, and returns the failures."""
    failures = []
    print(f"\n| Step, ms | {' | '.join(f'{files:,} files' for files in sizes)} | Ratio | Limit |")
    print("| --- " * (len(sizes) + 3) + "|")
    for step in results[0][0]:
        times = [seconds[step] for seconds, _ in results]
        ratio = times[-1] / times[0]
        limit = LINEAR_RATIO_MAX * sizes[-1] / sizes[0] if step in ("fsck", "checkpoint") else RATIO_MAX
        cells = [f"{each * 1000:,.2f}" for each in times]
        print(f"| {step} | {' | '.join(cells)} | {ratio:.2f} | {'none' if step == 'cold' else f'{limit:g}'} |")
        if judges_time and step != "cold" and ratio > limit:
            failures.append(f"{step} costs {ratio:.2f} times as much")
    for step, figures in results[0][1].items():
        for name in figures:
            values = [scans[step][name] for _, scans in results]
            must_be_zero = name in ("elections", "evictions")
            print(f"| {step}: {name} | {' | '.join(map(str, values))} | | {'0' if must_be_zero else 'none'} |")
            if must_be_zero and any(values):
                failures.append(f"{step} caused {name}")
    return failures


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", type=Path, help="an empty directory on a disk")
    parser.add_argument("--files", type=lambda text: list(map(int, text.split(","))), default=[10**6, 10**7])
    parser.add_argument("--steps", type=lambda text: text.split(","), default=STEPS)
    parser.add_argument("--rounds", type=int, default=3, help="of start and failover; the median counts")
    parser.add_argument("--cold-scan", choices=("fsck", "checkpoint", "find"), default="fsck")
    parser.add_argument("--through-mount", action="store_true", help="create the files without the loader")
    parser.add_argument("--any-speed", action="store_true", help="do not judge the ratios")
    args = parser.parse_args()
    if unknown := set(args.steps) - set(STEPS):
        parser.error(f"unknown steps: {', '.join(sorted(unknown))}")
    if args.files[-1] <= args.files[0] and not args.any_speed:
        parser.error("--files must end with a larger size than it begins with, or use --any-speed")
    programs = ["fincore", *([] if args.through_mount else [LOADER])]
    if "checkpoint" in args.steps or ("cold" in args.steps and args.cold_scan == "checkpoint"):
        programs.append("restic")
    if missing := [program for program in programs if not shutil.which(program)]:
        parser.error(f"cannot find {', '.join(missing)}")
    results = [measure(args.dir.resolve() / str(files), files, args) for files in args.files]
    if failures := report(args.files, results, judges_time=not args.any_speed):
        sys.exit(f"FAILED: {'; '.join(failures)}")


if __name__ == "__main__":
    main()
