#!/usr/bin/env python3
"""Random steps on two mounts of one file system: each sees at once what the other has completed.

  ROOT=CHECKOUT TRAINFS_BUILD=BUILD two_clients.py DIR [--seconds N] [--seed S] [--kill LIST] [--pause LIST] [--cut LIST]
                                   [--clock LIST] [--late LIST] [--without LIST] [--shrink] [--only compared|histories] [--steps N]
                                   [--layout OPTIONS] [--mds N] [--mdts N] [--osts N] [-o OPTIONS]
                                   [--outage SECONDS [--timed]]

Compared: one step at a time on one mount or the other, by names, handles that stay open and mappings, and the same on a tree
in memory beside it (/dev/shm), which says what the outcome has to be. A seed is one round of --steps; a failure
tells which, and the steps before that had to do with it. --seed runs it again; --shrink leaves out what it does not take.

Histories: processes on both mounts at once; there is an order of all they did that explains what each saw, names are
made once, appends are whole, and what is counted under locks is right.

--kill mds,mdt,ost,client kills such processes at random moments (kill -9) and starts them again. --pause mds,ost stops such for a
while (SIGSTOP), --cut mds,ost cuts their network, at times one way only (as root); --clock
mds,mdt,ost,client sets their wall clocks, by seconds or hours. --without LIST leaves out
steps, e.g. load,store (shared mappings); times: what writes do to mtime and ctime; or registers, e.g. Replaced. --late
LIST lets steps show old data for a moment, e.g. read,pread; rename: it may be refused once with ESTALE.

--outage SECONDS keeps the last OST down for that long, again and again, while calls of every kind wait for it or are killed.
The compared files are on the other OSTs. No client may be evicted. With --timed, no compared step may take longer than 2 s,
or 15 s just after the OST went down; this needs a quiet machine.

--layout: options of tfs setstripe for all files.

The cluster is made in DIR, or is there already; a failure leaves it as it is.
The short form is test/cluster/coherence/two_clients_random.sh.
"""
import argparse
import json
import math
import os
import random
import shlex
import shutil
import subprocess
import sys
import tempfile
import threading
import time

sys.path[:0] = [f"{os.path.dirname(os.path.dirname(os.path.realpath(__file__)))}/lib/{folder}"
                for folder in ("harness", "model", "preload")]
from compared_trees import ComparedTrees, Difference, shrink, steps_about  # noqa: E402
from clusters import ROOT, TIME_FACTOR, Broken, Cluster, Killer, add_options, names  # noqa: E402
from histories import History, Wrong  # noqa: E402
from outages import Outages  # noqa: E402
from random_steps import RandomSteps  # noqa: E402
from tree_view import View  # noqa: E402

HANG_SECONDS = 200 * TIME_FACTOR  # for one step, including the recovery from kills
HISTORY_EVERY, HISTORY_SECONDS = 5, 15  # rounds
SHRINK_TRIES = 2  # some differences are a matter of moments
MEMORY = "/dev/shm"


class Test:
    def __init__(self, args):
        self.args, self.cluster = args, Cluster(args)
        self.killer = Killer(self.cluster, args)
        self.outages = Outages(self.cluster, args.osts - 1, args.outage, args.seed) if args.outage else None
        self.trees, self.model = None, None
        self.rounds, self.steps_done, self.operations = 0, 0, 0

    def run(self):
        self.deadline, seed = time.monotonic() + self.args.seconds, self.args.seed
        threading.Thread(target=self.watch, daemon=True).start()
        with tempfile.TemporaryDirectory(prefix="trainfs-model-", dir=MEMORY) as self.model:
            while self.rounds == 0 or time.monotonic() < self.deadline:
                if self.args.only != "histories":
                    self.compare(seed)
                if self.args.only != "compared" and self.rounds % HISTORY_EVERY == 0:
                    self.record(seed)
                seed += 1
                self.rounds += 1
        self.killer.stop()
        if self.outages:
            print(self.outages.stop(self.args.timed), flush=True)

    def record(self, seed):
        name = f"history{seed}"
        with tempfile.TemporaryDirectory(dir=self.model) as books:
            history = History(self.cluster.mounts, name, seed, self.killer, books, self.args.without)
            self.operations += history.run(min(HISTORY_SECONDS, self.args.seconds / 2))
        # The MDS may apply a killed client's last mutation only now, after a recall has timed out.
        shutil.rmtree(f"{self.cluster.mounts[0]}/{name}", ignore_errors=self.killer.clients)

    def compare(self, seed):
        steps = [each for each in RandomSteps(seed).steps(self.args.steps) if each[1][0] not in self.args.without]
        try:
            self.run_steps(steps, f"seed{seed}")
        except Difference as difference:
            if difference.number is None:
                raise
            print(f"seed {seed}, step {difference.number}: {difference}", flush=True)
            steps = steps[:difference.number + 1]
            told = steps_about(steps, len(steps) - 1)
            if self.args.shrink:
                steps, difference = self.shrink(steps, difference)
                print(f"takes {len(steps)} steps, of which the last: {difference}", flush=True)
                told = [(number, *step) for number, step in enumerate(steps)]
            for number, view, step in told:
                print(f"  {number:6} {'ab'[view]} {step[0]}{step[1:]}")
            raise Difference(None, f"{difference}; replay with --seed {seed}, and all else as now")

    def run_steps(self, steps, name):
        """Adds to the steps what looks at all that they have left."""
        mds_faults = any(name.startswith(("mds", "mdt")) for _, name in self.killer.servers)
        self.trees = trees = ComparedTrees(self.cluster.mounts, self.model, name, self.args.late,
                                           "times" not in self.args.without, mds_faults)
        try:
            timing = {"timed": self.outages.note} if self.outages else {}
            trees.run(steps, lambda: self.kill_client_if_due(trees), deadline=self.deadline, **timing)
            first = len(steps)
            steps += trees.looks_at_everything()
            trees.run(steps, first=first)
        except Difference:
            trees.abandon()
            raise
        finally:
            self.steps_done += trees.done
        trees.remove()

    def kill_client_if_due(self, trees):
        if (number := self.killer.due_client()) is not None:
            trees.lose_client(number, lambda: self.kill_client(number, trees.tops[number]))

    def kill_client(self, number, top):
        """With async_dirops a client may take unsynced creates and unlinks with it, and the model would keep them."""
        if "async_dirops" in self.args.options.split(","):
            for _, _, _, directory in os.fwalk(top):
                os.fsync(directory)
        self.killer.kill_client(number)

    def shrink(self, steps, difference):
        """Fewer steps, of which the last still has another outcome than it should, and that difference."""
        tries, last, self.deadline = 0, steps[-1], math.inf

        def fails(fewer):
            nonlocal tries, difference
            for _ in range(SHRINK_TRIES):
                tries += 1
                try:
                    self.run_steps(fewer + [last], f"shrink{os.getpid()}.{tries}")
                except Difference as found:
                    if found.number == len(fewer):
                        difference = found
                        return True
            return False
        return shrink(steps[:-1], fails) + [last], difference

    def watch(self):
        """Ends the test when a step does not end."""
        while True:
            time.sleep(1)
            under_way = self.trees and self.trees.under_way
            if under_way and time.monotonic() - under_way[0] > HANG_SECONDS:
                print(f"FAILED: {self.trees.name}, step {under_way[1]} hangs: {'ab'[under_way[2]]} {under_way[3]}",
                      flush=True)
                os._exit(1)


def main():
    parser = argparse.ArgumentParser(prog="two_clients.py", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", help="an empty directory, or one where this has run")
    parser.add_argument("--seconds", type=float, default=600)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30))
    parser.add_argument("--steps", type=int, default=5000, help="of a round")
    parser.add_argument("--only", choices=("compared", "histories"))
    parser.add_argument("--late", type=names, default=[], metavar="LIST", help="of steps")
    parser.add_argument("--without", type=names, default=[], metavar="LIST", help="of steps, or times")
    parser.add_argument("--shrink", action="store_true")
    parser.add_argument("--outage", type=float, metavar="SECONDS")
    parser.add_argument("--timed", action="store_true")
    add_options(parser)
    args = parser.parse_args()
    if args.outage:
        args.layout = f"--copies 1 -S 64K -o 0-{args.osts - 2}"
    args.dir = os.path.realpath(args.dir)
    View.mdts = args.mdts
    print(f"starts with --seed {args.seed}", flush=True)
    os.umask(0o022)
    os.setgroups([])
    test = Test(args)
    started = time.monotonic()
    try:
        test.run()
    except (Broken, Difference, Wrong, OSError) as wrong:
        test.killer.stop()
        sys.exit(f"FAILED: {wrong}\nleft as it is: {args.dir}\n"
                 f"when nobody needs it any more: {ROOT}/tools/minicluster down {test.cluster.dir}")
    test.cluster.down()
    seconds = time.monotonic() - started
    print(f"{test.rounds} rounds, {test.steps_done} steps compared, {test.operations} operations in "
          f"histories, {test.killer.kills} kills, {seconds:.0f} s: no difference")


if __name__ == "__main__":
    main()
