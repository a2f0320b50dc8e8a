#!/usr/bin/env python3
"""Two mounts write replicated files while OSSs are killed, paused and partitioned at random. Needs root.

  replica_faults.py DIR [--seconds N] [--seed S] [--faults LIST] [--copies N] [--mds N] [-o OPTIONS]

The cluster has six OSTs in three racks, each in its own network namespace. Several processes write, append, truncate,
sync and read on both mounts, and check each result against a model. No call may fail. One or two faults occur at a
time; the next ones often start before the cluster has healed.

  kill     SIGKILL an OSS, and restart it
  pause    SIGSTOP an OSS
  peers    partition an OSS from one or all other OSSs
  mds      partition an OSS from the MDSs
  client   partition a client from an OSS

A partition drops packets in one direction or in both. At the end the cluster must become healthy, clients with empty
caches must read what the model has, and the object files of all replicas must be equal.

A seed repeats the faults and each process's calls, but not their timing. The logs stay in DIR/cluster/log.
The short form is test/cluster/replication/replicas_under_random_faults.sh.
"""

import argparse
import contextlib
import multiprocessing
import os
import random
import signal
import subprocess
import sys
import time
from functools import partial
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "test/lib" / folder) for folder in ("harness", "model")]
from file_contents import FileContents, Mismatch, Overlaps, compare  # noqa: E402
from partitions import Partitions  # noqa: E402
from replicas import differences  # noqa: E402

TFS = Path(os.environ.get("TRAINFS_BUILD") or ROOT / "build", "tools/tfs/tfs")
OSTS = [f"ost{index}" for index in range(6)]
FAULTS = ("kill", "pause", "peers", "mds", "client")
LEASE_SECONDS = 5
FAULT_SECONDS = (0.1, 2.4 * LEASE_SECONDS)
REST_SECONDS = (0.5, 8.0)
MODELS = 4  # processes
STEP_PAUSE_SECONDS = 0.005  # leaves CPU time for the servers
HANG_SECONDS = 120  # for one call
HEAL_SECONDS = 180


class Failure(Exception):
    """The cluster has failed the test."""


def run(*command):
    words = [str(word) for word in command]
    done = subprocess.run(words, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode:
        raise Failure(f"{' '.join(words)}: {done.stdout}{done.stderr}")
    return done.stdout


class Worker:
    """Runs a workload in its own process. The main process opens no file on a mount while faults occur, because each
    command that it starts would close that file and wait for the failed server."""

    def __init__(self, name, make_workload, models):
        self.name, self.stopping = name, multiprocessing.Event()
        self.steps = multiprocessing.RawValue("q", 0)
        self.last_step = multiprocessing.RawValue("d", time.monotonic())
        self.longest_seconds = multiprocessing.RawValue("d", 0)
        self.process = multiprocessing.Process(target=self.work, args=(make_workload, models), daemon=True)
        self.process.start()

    def work(self, make_workload, models):
        workload = make_workload()
        while not self.stopping.wait(STEP_PAUSE_SECONDS):
            self.last_step.value = started = time.monotonic()
            workload.step()
            self.longest_seconds.value = max(self.longest_seconds.value, time.monotonic() - started)
            self.steps.value += 1
        workload.finish(models)

    def check(self):
        if self.process.exitcode:
            raise Failure(f"{self.name} has seen an error or wrong data; see above")
        if self.process.is_alive() and time.monotonic() - self.last_step.value > HANG_SECONDS:
            raise Failure(f"a call of {self.name} has not returned for {HANG_SECONDS} s")

    def finish(self):
        self.stopping.set()
        while self.process.is_alive():
            self.check()
            self.process.join(1)
        self.check()


class Test:
    def __init__(self, args):
        self.args, self.random = args, random.Random(args.seed)
        self.cluster, self.models = args.dir / "cluster", args.dir / "model"
        self.mounts = [str(args.dir / name) for name in "ab"]
        self.workers, self.faults = [], 0
        self.dropped = set()  # (sender, receiver)
        self.network = Partitions(self.cluster, args.mds, len(OSTS), self.mounts, args.options, run)

    def minicluster(self, verb, *more):
        return run(ROOT / "tools/minicluster", verb, self.cluster, *more)

    def say(self, text):
        print(f"{time.strftime('%T')} {text}", flush=True)

    def start(self):
        self.minicluster("up", "--racks", 3, "--ost-term", LEASE_SECONDS)
        run(TFS, "health", "--wait", HEAL_SECONDS, self.mounts[0])
        run(TFS, "setstripe", "--copies", self.args.copies, "-c", 2, "-S", "256K", self.mounts[0])
        self.models.mkdir()
        for name in (f"model{number}" for number in range(MODELS)):
            workload = partial(FileContents, self.mounts, name, self.random.getrandbits(32))
            self.workers.append(Worker(name, workload, self.models))
        for number, mount in enumerate(self.mounts):
            workload = partial(Overlaps, mount, self.random.getrandbits(32))
            self.workers.append(Worker(f"overlaps{number}", workload, self.models))

    def wait(self, seconds):
        end = time.monotonic() + seconds
        while time.monotonic() < end:
            for worker in self.workers:
                worker.check()
            time.sleep(0.1)

    def inject(self, fault, ost, undo):
        """Starts a fault, and pushes what ends it on the stack `undo`."""
        if fault == "kill":
            self.say(f"kill {ost}")
            self.minicluster("kill", ost)
            undo.callback(self.minicluster, "start", ost)
        elif fault == "pause":
            self.say(f"pause {ost}")
            pid = int(self.minicluster("pid", ost))
            os.kill(pid, signal.SIGSTOP)
            undo.callback(os.kill, pid, signal.SIGCONT)
        elif fault == "peers":
            others = [other for other in OSTS if other != ost]
            self.partition(ost, self.random.sample(others, self.random.choice((1, len(others)))), undo)
        elif fault == "mds":
            self.partition(ost, [f"mds{index}" for index in range(self.args.mds)], undo)
        else:
            self.partition(ost, ["client0"], undo)

    def partition(self, ost, others, undo):
        way = self.random.choice(("to", "from", "to and from"))
        self.say(f"drop packets of {ost} {way} {', '.join(others)}")
        links = {(ost, other) for other in others if "to" in way} | {(other, ost) for other in others if "from" in way}
        for link in links - self.dropped:
            self.network.drop(*link)
            undo.callback(self.network.deliver, *link)
        self.dropped |= links

    def round_of_faults(self):
        with contextlib.ExitStack() as undo:
            undo.callback(self.dropped.clear)
            for ost in self.random.sample(OSTS, self.random.choice((1, 1, 2))):
                fault = self.random.choice(self.args.faults)
                if (fault, ost) == ("mds", "ost0"):  # client1 would be cut off too, and could be evicted
                    fault = "pause"
                self.inject(fault, ost, undo)
                self.faults += 1
            self.wait(self.random.uniform(*FAULT_SECONDS))
        self.say(f"faults ended; {sum(worker.steps.value for worker in self.workers)} steps so far")

    def verify(self):
        run(TFS, "health", "--wait", HEAL_SECONDS, self.mounts[0])
        for mount in self.mounts:
            self.minicluster("remount", mount)
            for model in self.models.iterdir():
                try:
                    compare(Path(mount, model.name).read_bytes(), model.read_bytes())
                except Mismatch as mismatch:
                    raise Failure(f"{mount}/{model.name}: {mismatch}") from mismatch
        compare(*(Path(mount, Overlaps.NAME).read_bytes() for mount in self.mounts))
        end = time.monotonic() + HEAL_SECONDS  # Objects of removed files are destroyed in the background.
        while problems := differences(self.cluster, self.args.copies):
            if time.monotonic() > end:
                raise Failure("\n".join(["the replicas differ:", *problems]))
            time.sleep(1)
        run(TFS, "fsck", self.mounts[0])

    def run(self):
        self.start()
        end = time.monotonic() + self.args.seconds
        while time.monotonic() < end:
            self.wait(self.random.uniform(*REST_SECONDS))
            self.round_of_faults()
        for worker in self.workers:
            worker.stopping.set()
        for worker in self.workers:
            worker.finish()
        self.verify()

    def close(self):
        for worker in self.workers:
            worker.process.kill()
        try:
            self.minicluster("down")
        finally:
            self.network.remove()


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", type=lambda text: Path(text).resolve(), help="a directory without a cluster")
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30))
    parser.add_argument("--faults", type=lambda text: text.split(","), default=FAULTS, metavar="LIST")
    parser.add_argument("--copies", type=int, choices=(2, 3), default=3)
    parser.add_argument("--mds", type=int, default=1, help="number of replicas of the MDT")
    parser.add_argument("-o", dest="options", default="", help="mount options")
    args = parser.parse_args()
    if not set(args.faults) <= set(FAULTS):
        parser.error(f"--faults takes a list of {', '.join(FAULTS)}")
    if (args.dir / "cluster").exists():
        parser.error(f"{args.dir} already has a cluster; choose another directory")
    return args


def main():
    args = parse()
    print(f"replay with --seed {args.seed}", flush=True)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that the cluster is taken down
    try:
        with contextlib.closing(Test(args)) as test:
            try:
                test.run()
            except (Failure, Mismatch, OSError) as failure:
                print(f"FAILED: {failure}\nthe logs are in {test.cluster}/log", flush=True)
                sys.exit(1)
    except Failure as failure:
        sys.exit(f"FAILED: {failure}")
    steps = sum(worker.steps.value for worker in test.workers)
    longest = max(worker.longest_seconds.value for worker in test.workers)
    print(f"{test.faults} faults, {steps} steps, the longest of {longest:.1f} s: no error, and all replicas are equal")


if __name__ == "__main__":
    main()
