"""stutter.py PID...: makes these servers slow, until SIGTERM or the end of its parent.

Each stands still for longer than the least timeout of a read, and then runs briefly. They take turns, so a client
always has other members that have just answered.
"""

import itertools
import os
import signal
import sys
import time

TURN_SECONDS = 0.03


def main():
    pids, parent = list(map(int, sys.argv[1:])), os.getppid()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    try:
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        print("slow", flush=True)
        for pid in itertools.takewhile(lambda _: os.getppid() == parent, itertools.cycle(pids)):
            os.kill(pid, signal.SIGCONT)
            time.sleep(TURN_SECONDS)
            os.kill(pid, signal.SIGSTOP)
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


if __name__ == "__main__":
    main()
