"""Runs the programs that the benchmark consists of."""

import contextlib
import os
import runpy
import signal
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import IO, TextIO

ROOT = Path(__file__).resolve().parents[3]
BENCH = ROOT / "test/bench"
MINICLUSTER = str(ROOT / "tools/minicluster")
BUILD_FOLDERS = {"tfs": "tools/tfs", "mkfs.trainfs": "tools", "trainfs-client": "src/fuse_client"}
PATH = os.environ.get("PATH", "") + ":/usr/local/sbin:/usr/sbin:/sbin"


class BenchError(Exception):
    """A failure, with a message for the user."""


def run(command: Sequence[str], log: TextIO, stdout: IO[str] | None = None, /, **environment: str) -> None:
    """If the benchmark is interrupted, the command's workers are killed with it, so that they release the mount."""
    variables = {**os.environ, "PATH": PATH, **environment}
    with subprocess.Popen(
        command, stdin=subprocess.DEVNULL, stdout=stdout or log, stderr=log, env=variables, process_group=0
    ) as process:
        try:
            process.wait()
        except BaseException:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            raise
    if process.returncode:
        raise BenchError(f"{' '.join(command)} failed")


def output(*command: str) -> str:
    """Returns what a command prints, or nothing if it fails."""
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    return done.stdout.strip() if done.returncode == 0 else ""


def printed_number(command: Sequence[str], log: TextIO) -> float:
    """Runs a workload that prints its result. It can import this checkout's package trainfs."""
    with tempfile.TemporaryFile("w+") as result:
        run(command, log, result, PYTHONPATH=str(ROOT / "python"))
        result.seek(0)
        return float(result.read())


def program(name: str, build: str = "") -> str:
    """Returns the path of a trainfs program in `build`, or else of the one that tools/minicluster runs."""
    if build:
        return f"{build}/{BUILD_FOLDERS[name]}/{name}"
    minicluster = runpy.run_path(MINICLUSTER)
    try:
        return str(minicluster["program"](name))
    except minicluster["Failure"] as failure:
        raise BenchError(failure) from None


def proc_field(path: str, name: str) -> str:
    """Returns the first value of `name` in a file of /proc."""
    with open(path) as file:
        return next((line.partition(":")[2].strip() for line in file if line.startswith(name)), "")
