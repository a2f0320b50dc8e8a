#!/usr/bin/env python3
"""What replicas of an MDT cost: files made per second by many clients, each in a directory of its own, with several replicas on
this machine and with one. The two take turns; nothing else should run meanwhile.

  ROOT=CHECKOUT TRAINFS_BUILD=BUILD replication_cost.py DIR [--replicas N] [--clients N] [--turns N] [--seconds N]
"""
import argparse
import contextlib
import multiprocessing
import os
import statistics
import subprocess
import time


@contextlib.contextmanager
def cluster(directory, replicas, clients):
    """Its mounts."""
    def minicluster(verb, *options):
        subprocess.run([f"{os.environ['ROOT']}/tools/minicluster", verb, f"{directory}/cluster", *options], check=True,
                       stdout=subprocess.DEVNULL)

    mounts = [f"{directory}/mount{number}" for number in range(clients)]
    os.mkdir(directory)
    try:
        minicluster("up", f"--mds={replicas}", *(f"--mount={mount}" for mount in mounts))
        yield mounts
    finally:
        minicluster("down")


def make_files(directory, end):
    made = 0
    while time.monotonic() < end:
        os.close(os.open(f"{directory}/{made}", os.O_CREAT | os.O_EXCL | os.O_WRONLY))
        made += 1
    return made


def creates_per_second(pool, mounts, turn, seconds):
    directories = [f"{mount}/{turn}.{number}" for number, mount in enumerate(mounts)]
    for directory in directories:
        os.mkdir(directory)
    begun = time.monotonic()
    made = pool.starmap(make_files, [(directory, begun + seconds) for directory in directories], chunksize=1)
    return sum(made) / (time.monotonic() - begun)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", type=os.path.realpath, help="an empty directory")
    parser.add_argument("--replicas", type=int, default=3)
    parser.add_argument("--clients", type=int, default=16, help="mounts, with a process each")
    parser.add_argument("--turns", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=5, help="of a turn")
    args = parser.parse_args()
    with (cluster(f"{args.dir}/one", 1, args.clients) as one,
          cluster(f"{args.dir}/several", args.replicas, args.clients) as several,
          multiprocessing.Pool(args.clients) as pool):
        turns = [[creates_per_second(pool, mounts, turn, args.seconds) for mounts in (one, several)]
                 for turn in range(args.turns)]
    alone, replicated = (statistics.median(rates) for rates in zip(*turns))
    print(f"creates/s, medians of {args.turns} turns: {alone:.0f} with 1 replica, {replicated:.0f} with {args.replicas}: "
          f"{replicated / alone:.2f}")


if __name__ == "__main__":
    main()
