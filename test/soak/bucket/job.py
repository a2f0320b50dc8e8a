"""A workload that plays a job, its operator and the bucket's owner in turn, while faults occur.

It repeats a command that a fault has disturbed, so the outcome of each step is known.
"""

from __future__ import annotations

import errno
import json
import re
import time
from collections.abc import Callable, Collection
from pathlib import Path
from typing import TYPE_CHECKING, Any

from ..base import TIMEOUT_SECONDS, CommandFailed, execute, wait_until_none
from ..steps import Picker, Step
from ..views import content
from ..worker import Workload
from .inputs import Inputs
from .results import Results

if TYPE_CHECKING:
    from ..run import Run

PASSING = "open for writing|being moved"  # The MDS learns of a close late, and the manager moves files.


class JobStep(Step):
    needs = ("bucket",)
    changes_objects = True  # of results.py
    uses_inputs = False

    def perform(self, job: Job) -> bool:
        """Returns whether the step has taken place."""
        raise NotImplementedError


class Job(Workload):
    rest_seconds = 0.2

    def __init__(self, run: Run) -> None:
        super().__init__("bucket-job", run)
        self.mounts = {mount.name: mount.path for mount in run.mounts if mount.name != "user-mount"}
        self.mdts, self.disturbed_since = run.plan.mdts, run.disturbed_since
        self.steps = [kind() for kind in run.plan.enabled(JobStep)]
        self.pick = Picker(self.random, with_set_id=False)
        self.is_space_short = self.is_misdirected = False
        self.results, self.inputs = Results(self), Inputs(self)

    def begin(self) -> None:
        super().begin()
        self.results.link()
        self.inputs.link()

    def step(self) -> None:
        """No object changes while the agents release files by themselves; results.py says why."""
        steps = [step for step in self.steps if not (self.is_space_short and step.changes_objects)]
        steps = [step for step in steps if not (self.is_misdirected and step.uses_inputs)]
        if steps and not self.allowed_errors and self.mounts.keys() - {self.absent}:
            (step,) = self.random.choices(steps, [step.weight if self.counts[step.name] else 200 for step in steps])
            self.note(f"-- {step.name}")
            self.counts[step.name] += step.perform(self)

    def sync(self) -> None:
        """Each step syncs its own changes."""

    def finish(self) -> None:
        self.results.finish()
        self.inputs.check()
        super().finish()

    def mount(self) -> Path:
        return self.random.choice([path for name, path in self.mounts.items() if name != self.absent])

    def chance(self, share: float) -> bool:
        return self.random.random() < share

    def new_data(self) -> bytes:
        """No two are equal, but many have the same size."""
        tag = self.pick.tag()
        return b"data %07d\n" % tag + content(tag, self.random.choice((70_000, self.pick.length())))

    def insist(self, attempt: Callable[[], Any], passing: str = PASSING) -> Any:
        results = []

        def problem() -> str | None:
            began = time.monotonic()
            try:
                results.append(attempt())
            except CommandFailed as failure:
                if not self.disturbed_since(began) and not re.search(passing, failure.output):
                    raise
                self.note(f"-- again after: {failure}")
                return str(failure)
            return None

        wait_until_none(problem, TIMEOUT_SECONDS * 2 // 3)
        return results[0]

    def tfs(self, *words: object, statuses: Collection[int] = (0,), passing: str = PASSING) -> str:
        self.note(" ".join(map(str, ("tfs", *words))))
        return self.insist(lambda: execute("tfs", *words, statuses=statuses), passing)

    def states(self, top: Path, names: Collection[str]) -> dict[str, dict[str, Any]]:
        output = self.insist(lambda: execute("tfs", "hsm_state", "--json", *(top / name for name in names)))
        return dict(zip(names, map(json.loads, output.splitlines()), strict=True))

    def set_space_short(self, is_short: bool) -> None:
        self.results.audit()
        self.is_space_short = is_short

    def set_misdirected(self, is_misdirected: bool) -> None:
        self.is_misdirected = is_misdirected

    def check_refresh_is_refused(self) -> None:
        if not self.allowed_errors and self.mounts.keys() - {self.absent}:
            self.tfs("bucket", "refresh", "--force", self.inputs.top(), statuses=(errno.EINVAL,))
            self.inputs.check_names(self.inputs.top())

    def cold_at(self) -> float:
        return self.results.cold_at

    def has_made_space(self) -> bool:
        return self.results.take_back_witness()
