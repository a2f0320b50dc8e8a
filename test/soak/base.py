"""Failures, commands and waits, and the base class of all that a seed can switch on."""

import re
import subprocess
import time
from datetime import datetime

from time_limits import TIME_FACTOR

# For any call, command or recovery. Only a hang exceeds it, even on a busy machine.
TIMEOUT_SECONDS = 150 * TIME_FACTOR


class Failure(Exception):
    """The cluster has failed the test."""


class CommandFailed(Failure):
    def __init__(self, words, status, output):
        super().__init__(f"{' '.join(words)}: exit status {status}: {output.strip()}")
        self.status, self.output = status, output


class Kind:
    """A client, step, action or fault. The class KillOst has the name kill-ost."""

    share = 0.6  # of the seeds that switch it on
    needs = ()  # "disks", "network", "clocks", "pools", "restic", "jobs", "unmounts" or "bucket"
    outcomes = ()  # the counts that an action must raise in each seed that switches it on
    osts_min = 1
    mdts_min = 1
    mdss_min = 1

    def __init_subclass__(cls):
        cls.name = re.sub(r"(?<=.)(?=[A-Z])", "-", cls.__name__).lower()

    @classmethod
    def kinds(cls):
        """The classes below this one that have no subclasses."""
        return [kind for child in cls.__subclasses__() for kind in child.kinds() or [child]]


def execute(*command, statuses=(0,), seconds=2 * TIMEOUT_SECONDS):
    """Returns the command's standard output."""
    words = [str(word) for word in command]
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    process = subprocess.Popen(words, text=True, errors="replace", **pipes)
    try:
        output, errors = process.communicate(timeout=seconds)
    except subprocess.TimeoutExpired:
        process.kill()  # It may not end while its mount hangs, so nothing waits for it.
        raise Failure(f"{' '.join(words)}: no result within {seconds} s") from None
    if process.returncode in statuses:
        return output
    if process.returncode < 0 or "Sanitizer" in errors:
        raise Failure(f"{' '.join(words)} has crashed with status {process.returncode}: {errors}")
    raise CommandFailed(words, process.returncode, output + errors)


def wait_until_none(problem, seconds=TIMEOUT_SECONDS):
    """Polls `problem`, which describes what is still wrong or returns a false value."""
    end, pause = time.monotonic() + seconds, 0.1
    while text := problem():
        if time.monotonic() > end:
            raise Failure(f"after {seconds} s, {text}")
        time.sleep(pause)
        pause = min(2 * pause, 1.5)


def timestamp():
    return datetime.now().strftime("%T.%f")[:-3]
