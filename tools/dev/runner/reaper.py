"""reaper.py DESCRIPTOR COMMAND...: runs the command, and writes "EXIT_STATUS CPU_SECONDS" to the descriptor.

Daemons leave their parents, so wait4(2) on a test would miss most of its CPU time. This process adopts and reaps them.
If it gets SIGTERM, the exit status says nothing about the test, and is left out. It starts once for each test, and
therefore imports little.
"""

import contextlib
import ctypes
import os
import resource
import signal
import sys

PR_SET_PDEATHSIG, PR_SET_CHILD_SUBREAPER = 1, 36
CANNOT_RUN_STATUS = 127


def kill_adopted_mounts() -> None:
    """A client with unsent changes would wait for ever for the servers of a test that has ended."""
    with contextlib.suppress(OSError), open(f"/proc/self/task/{os.getpid()}/children") as children:
        for child in children.read().split():
            with open(f"/proc/{child}/comm", "rb") as name:
                if name.read() == b"trainfs-super\n":
                    os.kill(int(child), signal.SIGKILL)


def main(report: int, command: list[str]) -> None:
    prctl = ctypes.CDLL(None).prctl
    if prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) or prctl(PR_SET_PDEATHSIG, int(signal.SIGHUP), 0, 0, 0):
        sys.exit("reaper.py: prctl failed")
    os.set_inheritable(report, False)
    signalled = []
    # The command gets SIGTERM too, and may need time to clean up. SIGHUP means that the runner was killed.
    signal.signal(signal.SIGTERM, lambda number, _: signalled.append(number))
    signal.signal(signal.SIGHUP, lambda *_: os.killpg(0, signal.SIGTERM))
    try:
        child = os.posix_spawnp(command[0], command, os.environ, setsigdef=(signal.SIGPIPE, signal.SIGXFSZ))
    except OSError as error:
        print(f"cannot run {command[0]}: {error.strerror}", file=sys.stderr)
        status = CANNOT_RUN_STATUS
    else:
        while (ended := os.wait())[0] != child:
            pass
        status = os.waitstatus_to_exitcode(ended[1])
    kill_adopted_mounts()
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    with contextlib.suppress(BrokenPipeError):
        os.write(report, f"{'' if signalled else status} {used.ru_utime + used.ru_stime}".encode())


if __name__ == "__main__":
    main(int(sys.argv[1]), sys.argv[2:])
