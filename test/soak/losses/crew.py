"""The jobs of one fault. Other processes make all calls on the mounts; ../worker.py says why."""

import json
import math
import re
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from os.path import basename
from types import ModuleType
from typing import Any

from ..actions import Event
from ..base import TIMEOUT_SECONDS, CommandFailed, Failure, execute, wait_until_none
from ..clients import JOB_MOUNT, RIVAL_MOUNT
from . import job, journal, oracle, visits
from .job import LAST_CHECKPOINT, Order
from .journal import PUBLISHED, Call

LOCKS_CONTESTED = 8  # of each job
PROBLEMS_SHOWN = 8


def python(module: ModuleType, *arguments: object) -> list[str]:
    return [sys.executable, "-BS", "-m", module.__name__, *map(str, arguments)]


@dataclass
class Eviction:
    """The period in which a change can be lost. By default there is none."""

    began: float = math.inf
    done: float = math.inf  # The MDS has ended the session.
    noticed: float = -math.inf  # The client has a new one.


class Member:
    """One job, in a directory of its own."""

    def __init__(self, fault: Event, top: str, mdt: int, style: str) -> None:
        self.run, self.mdt, self.style, self.path = fault.run, mdt, style, f"{top}/{style}"
        self.orders = self.run.dir / f"{top}-{style}.orders"
        self.journal = self.run.cluster.logs / f"{top}-{style}.journal"
        self.rival_locks: list[str] = []
        self.journal.touch()
        self.order(Order.WORK)
        execute("mkdir", "-p", directory := self.run.dir / JOB_MOUNT / self.path)
        execute("sync", directory)
        command = python(job, directory, style, fault.random.random(), self.orders, self.journal)
        self.process = subprocess.Popen(command, stdin=subprocess.DEVNULL)

    def order(self, order: Order) -> None:
        if self.orders.exists() and self.orders.read_text() == Order.QUIT:
            return
        self.orders.with_suffix(".new").write_text(order)
        self.orders.with_suffix(".new").rename(self.orders)

    def calls(self) -> list[Call]:
        if self.process.poll():
            raise Failure(f"the job in {self.path} has ended with status {self.process.returncode}")
        return journal.read(self.journal)

    def await_calls(self, count: int) -> None:
        if self.process.poll() != 0:
            wait_until_none(lambda: len(calls := self.calls()) < count and f"{self.path} hangs in {calls[-1:]}")

    def await_end(self) -> None:
        try:
            self.process.wait(TIMEOUT_SECONDS)
        except subprocess.TimeoutExpired:
            raise Failure(f"{self.path} hangs in or after {self.calls()[-1]}") from None

    def visit(self, mount: str, function: str, *arguments: str) -> Any:
        return json.loads(execute(*python(visits, function, self.run.dir / mount / self.path, *arguments)))

    def observe(self, mount: str) -> oracle.Found:
        return json.loads(execute(*python(oracle, self.run.dir / mount / self.path, self.journal)))

    def contest_locks(self) -> None:
        """The job must be resting or stalled, so that it releases none meanwhile."""
        calls = self.calls()
        released = {call.path for call in calls if call.verb == "unlink"}
        taken = [call.path for call in calls if call.verb == "create" and call.ended and not call.error]
        held = [path for path in taken if "/lock" in path and path not in released]
        self.rival_locks = self.visit(RIVAL_MOUNT, "take_locks", *held[-LOCKS_CONTESTED:])

    def judge(self, eviction: Eviction) -> list[Call]:
        """Returns the lost changes."""
        calls, found = self.calls(), self.observe(RIVAL_MOUNT)
        if (own := self.observe(JOB_MOUNT)) != found:
            path = min(path for path in own | found if own.get(path) != found.get(path))
            raise Failure(f"{self.path}/{path} is {own.get(path)} on {JOB_MOUNT}, but {found.get(path)} elsewhere")
        # The job may have removed the rival's lock file in place of its own.
        found |= {path: {"chmod": oracle.RIVAL_MODE} for path in self.rival_locks}
        losses = oracle.lost_changes(calls, found)
        made = {call.path for call in calls if call.verb in oracle.CREATIONS}
        problems = [f"no call has created {path}" for path in found.keys() - made]
        problems += [f"{lost} is lost without an eviction" for lost in losses if lost.began > eviction.noticed]
        waited = [lost for lost in losses if lost.verb == "rename" and not oracle.moves_file(lost)]
        problems += [f"{lost} is lost, but is never queued" for lost in waited]
        problems += [f"{call} has failed with {call.error}" for call in calls if not _is_excused(call, found, eviction)]
        problems += oracle.silent_successes(calls, losses, found, eviction.done)
        if problems:
            raise Failure("\n  ".join([f"{self.journal.name}:", *problems[:PROBLEMS_SHOWN]]))
        return losses


def _is_excused(call: Call, found: oracle.Found, eviction: Eviction) -> bool:
    if not call.error:
        return True
    if call.ended < eviction.began or call.verb == "fork" or oracle.is_at_or_below(call.path, LAST_CHECKPOINT):
        return False
    # A rename that has failed in flight may have taken effect, and the job repeats it.
    is_gone = call.path not in found or (call.verb == "rename" and found[call.path]["published"])
    return call.error == "EIO" or (call.error in ("ENOENT", "ESTALE") and is_gone)


class Crew:
    """A job of each style on each MDT."""

    def __init__(self, fault: Event) -> None:
        self.run, label = fault.run, f"{fault.name}{next(fault.run.numbers)}"
        self.tops = [f"{label}-mdt{mdt}" for mdt in range(self.run.plan.mdts)]
        for mdt, top in enumerate(self.tops):
            execute("tfs", "mkdir", "-i", mdt, self.run.dir / RIVAL_MOUNT / top)
        self.members = [Member(fault, top, mdt, style) for mdt, top in enumerate(self.tops) for style in job.STYLES]

    def order(self, order: Order) -> None:
        for member in self.members:
            member.order(order)

    def each(self, function: Callable[[Member], Any]) -> list[Any]:
        with ThreadPoolExecutor(len(self.members)) as pool:
            return list(pool.map(function, self.members))

    def advance(self, order: Order, calls: int) -> None:
        """Returns when each job has made so many calls under that order."""
        self.order(order)
        for member, before in [(member, len(member.calls())) for member in self.members]:
            member.await_calls(before + calls)

    def await_end(self) -> None:
        for member in self.members:
            member.await_end()

    def waiting(self) -> list[str]:
        return [f"{each.path}: {each.calls()[-1]}" for each in self.members if each.process.poll() is None]

    def await_log(self, paths: set[str]) -> None:
        def problem() -> str | None:
            log = (self.run.cluster.logs / f"{JOB_MOUNT}.log").read_text().replace(PUBLISHED, "")
            missing = sorted(paths - set(re.findall(r"lost change: /(\S+)", log)))
            return f"{JOB_MOUNT}.log does not name these losses: {missing[:PROBLEMS_SHOWN]}" if missing else None

        wait_until_none(problem)

    def remove(self) -> None:
        """The removal of a file whose link is lost fails once."""
        tops = [self.run.dir / JOB_MOUNT / top for top in self.tops]
        try:
            execute("rm", "-r", *tops)
        except CommandFailed:
            linked = {basename(call.value) for each in self.members for call in each.calls() if call.verb == "link"}
            left = set(execute("find", *tops, "!", "-type", "d", "-printf", "%f\n", statuses=(0, 1)).split())
            if not left or left - linked:
                raise
            execute("rm", "-rf", *tops)
