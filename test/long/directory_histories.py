#!/usr/bin/env python3
"""Many processes on several mounts make, move and remove names in the same few directories, while servers are killed, paused
and cut off and clocks are set: there is one order of all they did that explains what each was told.

  ROOT=CHECKOUT TRAINFS_BUILD=BUILD directory_histories.py DIR [--seconds N] [--seed S] [--kill LIST] [--pause LIST]
                                   [--cut LIST] [--clock LIST] [--mds N] [--mdts N] [--osts N] [--mounts N]
                                   [--callers N] [-o OPTIONS]
  ROOT=CHECKOUT directory_histories.py --judge FILE

That goes by windows of some seconds, in new directories each. At the end of one nobody does anything, and each mount looks
at all that is there, which belongs to the history: what was answered is there, and nothing has happened twice.

--kill mds,mdt,ost,client kills such processes at random moments (kill -9) and starts them again. --pause mds,mdt,ost stops
such for a while (SIGSTOP), --cut mds,mdt,ost cuts their network, at times one way only (as root). --clock
mds,mdt,ost,client sets their wall clocks, by seconds or hours.

With one process on each mount (--mounts 8 --callers 1) nothing is excused by a change of the same mount that is under way, and
different clients meet more often: that finds most.

The cluster is made in DIR. A failure leaves it as it is, prints the calls that do not fit together, and keeps the history in a
file for --judge. The seed is that of what is called; the moments are never the same again.
The short form is test/cluster/coherence/directory_histories.sh.
"""
import argparse
import concurrent.futures
import multiprocessing
import multiprocessing.connection
import os
import pickle
import random
import shutil
import sys
import time
import traceback

sys.path[:0] = [f"{os.path.dirname(os.path.dirname(os.path.realpath(__file__)))}/lib/{folder}"
                for folder in ("harness", "model", "preload")]
from clusters import ROOT, TIME_FACTOR, Broken, Cluster, Killer, add_options  # noqa: E402
from linear_order import Undecided  # noqa: E402
from name_calls import TOPS, Wrong, serve  # noqa: E402
from name_space import History, Unexplained  # noqa: E402
from tree_view import want_mdt  # noqa: E402

WINDOW_SECONDS = 5
END_SECONDS = 200 * TIME_FACTOR  # how long a window may overrun, including the recovery from kills
PROCESSES = multiprocessing.get_context("spawn")  # nothing that is open here is theirs


def judge(file):
    """What is wrong with the history in it, or None."""
    with open(file, "rb") as history:
        tops, calls = pickle.load(history)
    try:
        return History(tops, calls).contradiction()
    except (Undecided, Unexplained) as wrong:
        return str(wrong)


class Test:
    def __init__(self, args):
        self.args = args
        self.cluster = Cluster(args, [f"mount{number}" for number in range(args.mounts)])
        self.killer = Killer(self.cluster, args)
        self.pipes = []
        for who in range(args.mounts * args.callers):
            here, there = PROCESSES.Pipe()
            arguments = there, self.cluster.mounts[who % args.mounts], who, args.seed, args.mdts, self.killer.clients
            PROCESSES.Process(target=serve, args=arguments, daemon=True).start()
            self.pipes.append(here)
        self.judge = concurrent.futures.ProcessPoolExecutor(1, PROCESSES)
        self.windows, self.calls = 0, 0

    def run(self):
        """One window is judged while the next is under way."""
        deadline, before = time.monotonic() + self.args.seconds, None
        while self.windows == 0 or time.monotonic() < deadline:
            window = self.record()
            if before:
                self.finish(*before)
            before = window, self.judge.submit(judge, self.file(window))
            self.windows += 1
        self.finish(*before)
        self.killer.stop()

    def file(self, window):
        return f"{self.args.dir}/{window}"

    def finish(self, window, judged):
        if wrong := judged.result():
            raise Wrong(f"{window}: {wrong}\nthe whole history: {self.file(window)}")
        os.remove(self.file(window))
        # A dead client's last change may come even now.
        shutil.rmtree(f"{self.cluster.mounts[0]}/{window}", ignore_errors=self.killer.clients)

    def record(self):
        window = f"window{self.windows}"
        tops = self.make_tops(f"{self.cluster.mounts[0]}/{window}")
        calls = self.ask(self.pipes, (window, WINDOW_SECONDS))
        for pipe in self.pipes[:self.args.mounts]:
            calls += self.ask([pipe], (window, None))
        self.calls += len(calls)
        with open(self.file(window), "wb") as file:
            pickle.dump((tops, calls), file)
        return window

    def make_tops(self, directory):
        """On an MDT each, if there are several."""
        os.mkdir(directory)
        fd = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
        for number, name in enumerate(TOPS):
            if self.args.mdts > 1:
                want_mdt(fd, number % self.args.mdts)
            os.mkdir(name, dir_fd=fd)
        os.close(fd)
        return [os.stat(f"{directory}/{name}").st_ino for name in TOPS]

    def ask(self, pipes, window):
        """All calls of those processes."""
        for pipe in pipes:
            pipe.send(window)
        calls, waiting, deadline = [], list(pipes), time.monotonic() + (window[1] or 0) + END_SECONDS
        while waiting:
            if time.monotonic() > deadline:
                raise Wrong(f"{window[0]}: processes {[self.pipes.index(pipe) for pipe in waiting]} hang")
            if (client := self.killer.due_client()) is not None:
                self.killer.kill_client(client)
            for pipe in multiprocessing.connection.wait(waiting, 0.1):
                waiting.remove(pipe)
                if isinstance(answer := pipe.recv(), str):
                    raise Wrong(f"{window[0]}: {answer}")
                calls += answer
        return calls

    def down(self):
        for pipe in self.pipes:
            pipe.close()
        self.judge.shutdown()
        self.cluster.down()


def main():
    parser = argparse.ArgumentParser(prog="directory_histories.py", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", help="an empty directory")
    parser.add_argument("--seconds", type=float, default=3600)
    parser.add_argument("--seed", type=int, default=random.randrange(1 << 30))
    parser.add_argument("--mounts", type=int, default=3)
    parser.add_argument("--callers", type=int, default=3, help="processes on each mount")
    parser.add_argument("--judge", action="store_true", help="DIR is a history that was kept")
    add_options(parser)
    args = parser.parse_args()
    args.dir = os.path.realpath(args.dir)
    if args.judge:
        sys.exit(judge(args.dir))
    print(f"starts with --seed {args.seed}", flush=True)
    test = Test(args)
    started = time.monotonic()
    try:
        test.run()
    except (Broken, Wrong, OSError) as wrong:
        if isinstance(wrong, OSError):
            traceback.print_exc()
        test.killer.stop()
        test.judge.shutdown()
        sys.exit(f"FAILED: {wrong}\nleft as it is: {args.dir}\n"
                 f"when nobody needs it any more: {ROOT}/tools/minicluster down {test.cluster.dir}")
    test.down()
    print(f"{test.windows} windows, {test.calls} calls, {test.killer.kills} kills, {time.monotonic() - started:.0f} s: "
          "each has an order")


if __name__ == "__main__":
    main()
