"""Work in a directory that one client has to itself, so that write-behind queues the changes."""

import json
import sys
import time
from typing import Any

from tree_view import USER

from . import manifest, tree_builder
from .actions import Action, Incomplete, Snapshot
from .base import CommandFailed, Failure, execute, wait_until_none
from .faults import MOUNT_KILLED
from .tree_builder import NEW, PUBLISHED, QUEUED, Entries


class PrivateAction(Action):
    """These run beside the other actions and claim no mount, so that restarts and all faults can meet them."""

    longest_rest_seconds = 1


class BuildTree(PrivateAction):
    """One mount builds a tree, publishes it by a rename, and removes it after another has compared it."""

    outcomes = tuple(QUEUED.values())  # A fault, a restart or a switch can keep any one tree from being queued.

    def perform(self) -> None:
        self.writer = self.random.choice(self.run.mounts)
        others = [mount for mount in self.run.mounts if mount is not self.writer and mount.name != "user-mount"]
        self.reader = self.random.choice(others)
        self.label = f"{self.name}{next(self.run.numbers)}"
        self.top = self.reader.path / self.label
        self.say(f"{self.label} on {self.writer.name}, compared on {self.reader.name}")
        execute("tfs", "mkdir", "-i", self.random.randrange(self.run.plan.mdts), "-m", "777", self.top)
        with self.run.unsynced_writes:
            self.began = time.monotonic()
            report = self.work("build")
            self.compare(report)
            self.run.counts.update(report["queued"])
            if Snapshot in self.run.plan.kinds and self.random.random() < 0.3:
                execute("tfs", "snapshot", "create", self.top, "s")
                self.compare(report, ".snapshots/s/")
                execute("tfs", "snapshot", "delete", self.top, "s")
            self.say(f"removes {self.label}")
            is_removed = self.work("remove")["complete"]
            left = [name for name in self.describe("") if not name.startswith(".snapshots")]
            if not is_removed or self.was_killed():
                raise Incomplete
            if left:
                raise Failure(f"{self.top} still has {' '.join(left[:10])} after its removal")
        execute("rm", "-r", self.top)

    def was_killed(self) -> bool:
        return MOUNT_KILLED in self.run.excuses(self.writer.name, self.began)

    def builder(self, *arguments: object) -> Any:
        return json.loads(execute(sys.executable, "-BS", "-m", tree_builder.__name__, *arguments))

    def work(self, verb: str) -> Any:
        uid = USER if self.writer.name == "user-mount" else 0
        self.run.building = self.writer.name
        report = self.builder(verb, self.writer.path / self.label, uid, self.random.random())
        self.run.building = None
        for error, call, began, ended in report["errors"]:
            self.say(text := f"{error} from {call} in {self.label} on {self.writer.name}")
            if not (error in self.run.excuses(self.writer.name, began, ended) or self.was_killed()):
                raise Failure(text)
        return report

    def describe(self, path: str) -> Entries:
        """Reads again after an error that a fault of the reader's mount explains."""
        found: Entries = {}

        def problem() -> str | None:
            began = time.monotonic()
            try:
                found.update(self.builder("describe", self.top / path))
            except CommandFailed as failure:
                if not self.run.excuses(self.reader.name, began) & {"EIO", MOUNT_KILLED}:
                    raise Failure(str(failure)) from None
                return str(failure)
            return None

        wait_until_none(problem)
        return found

    def compare(self, report: Any, prefix: str = "") -> None:
        """A killed mount can lose what was not synced. Nothing else can be lost."""
        if report["complete"]:
            found, wanted = self.describe(prefix + PUBLISHED), report["entries"]
            if not self.was_killed():
                manifest.compare(self.top / prefix / PUBLISHED, found, wanted)
                return
        found = {}
        for name, entry in self.describe("").items():
            first, _, rest = name.partition("/")
            if first in (NEW, PUBLISHED) and rest in report["synced"]:
                found[rest] = entry | {"first link": rest}
        manifest.compare(self.top, found, {name: report["entries"][name] for name in report["synced"]})
        raise Incomplete
