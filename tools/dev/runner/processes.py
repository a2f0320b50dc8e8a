"""Starts the process of a test with a time limit, measures its CPU time, and ends it on an interrupt."""

import contextlib
import dataclasses
import os
import signal
import subprocess
import sys
import threading
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import IO

REAPER = Path(__file__).with_name("reaper.py")
STOP_SECONDS = 30  # For a test that has got SIGTERM.


class Interrupted(Exception):
    """Something outside ended the test, so it has no result."""


@dataclasses.dataclass(frozen=True)
class Ending:
    status: int | None  # As in subprocess. None is a timeout.
    cpu_seconds: float  # With the daemons that the command has started and stopped.


class Processes:
    """Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._running: set[subprocess.Popen[bytes]] = set()
        self._interrupted = False

    def interrupt(self) -> None:
        """Ends all commands. Their calls of run(), and all later ones, raise Interrupted."""
        with self._lock:
            self._interrupted = True
            running = list(self._running)
        for process in running:
            _end_group(process)

    def run(
        self,
        command: Sequence[str],
        directory: Path,
        seconds: float,
        output: IO[str],
        errors: IO[str] | None,
        variables: Mapping[str, str],
        timeout_marker: Path | None = None,
    ) -> Ending:
        """With `errors=None`, standard error stays that of the runner. A timeout creates the marker before SIGTERM."""
        reading, writing = os.pipe()
        with open(reading) as report:
            with open(writing, "w"), self._lock:
                if self._interrupted:
                    raise Interrupted
                process = subprocess.Popen(
                    [sys.executable, "-IS", str(REAPER), str(writing), *command],
                    cwd=directory,
                    env={**os.environ, **variables},
                    stdin=subprocess.DEVNULL,
                    stdout=output,
                    stderr=errors,
                    pass_fds=[writing],
                    start_new_session=True,
                )
                self._running.add(process)
            with contextlib.suppress(subprocess.TimeoutExpired):
                process.wait(seconds)
            timed_out = process.poll() is None
            if timed_out and timeout_marker:
                with contextlib.suppress(OSError):
                    timeout_marker.touch()
            _end_group(process)
            with self._lock:
                self._running.discard(process)
                if self._interrupted:
                    raise Interrupted
            status, _, cpu_seconds = report.read().partition(" ")
        if timed_out:
            return Ending(None, float(cpu_seconds or 0))
        if not status:
            raise Interrupted(f"a signal from outside has ended {command[-1]}")
        return Ending(int(status), float(cpu_seconds))


def _end_group(process: subprocess.Popen[bytes]) -> None:
    """SIGKILL follows in any case, for children that ignore SIGTERM."""
    if process.poll() is not None:
        return
    for number in (signal.SIGTERM, signal.SIGKILL):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, number)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(STOP_SECONDS)
