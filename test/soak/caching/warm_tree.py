"""One client caches a few new files, another changes one, and the first looks again.

The directories of the other trees are contended and their files are open for writing, so clients cache little there.
"""

import os
import time
from typing import Any

from tree_view import USER, Refused

from ..base import Failure
from ..trees import Tree
from .changes import XATTR, Calls, Scene, WarmStep

RELEASE_SECONDS = 0.05  # The MDS learns of a close in the background, and delegates the file only then.
OUTAGE_SECONDS = 1  # A call that takes longer has waited for the MDS.


class WarmTree(Tree):
    """It is empty between two steps."""

    family = WarmStep
    rest_seconds = 0.3

    def populate(self) -> None:
        pass

    def step(self) -> None:
        if self.absent or self.allowed_errors:
            return
        step = min(self.random.sample(self.steps, len(self.steps)), key=lambda each: self.counts[each.name])
        changes = step.changes(at := Scene(self.pick), self.pick)
        changer = self.random.choice([name for name in self._roots() if self._supported(name, changes) == changes])
        observer = self.random.choice([name for name in self.clients if name != changer] or [changer])
        self._perform_all(observer if observer in self._roots() else changer, self._creation(at))
        time.sleep(RELEASE_SECONDS)
        if self.random.random() < 0.6:  # A descriptor shows a file that has lost its name.
            self._perform_all(observer, [("open", 0, at.file, os.O_RDONLY, 0), ("open", 1, at.other, os.O_RDONLY, 0)])
        self._look(observer, at)
        for change in changes:
            self._look(observer, at)
            self.perform(changer, change)
            if change[0] == "chown":
                self._perform_all(observer, [("as_user", "chown", change[1], -1, USER)])
            self._compare_times(observer, changer, at)
        self._look(observer, at)
        self._perform_all(observer, [("close", 0), ("close", 1)])
        for path in reversed(self._paths()):
            self.perform(changer, ("rmdir" if (self.model / path).is_dir() else "unlink", path))
        self.counts[step.name] += 1

    def _roots(self) -> list[str]:
        return [name for name in self.clients if name != "user-mount"]

    def _supported(self, client: str, calls: Calls) -> Calls:
        return [call for call in calls if hasattr(self.views[client], call[0])]

    def _perform_all(self, client: str, calls: Calls) -> None:
        for call in self._supported(client, calls):
            self.perform(client, call)

    def _do(self, client: str, call: tuple[Any, ...]) -> Any:
        """The kernel decides a chown by the owner that it has cached. trainfs(7) allows the former one in an outage."""
        began = time.monotonic()
        found = super()._do(client, call)
        has_waited = time.monotonic() - began >= OUTAGE_SECONDS
        if has_waited and call[:2] == ("as_user", "chown") and found == Refused("EPERM"):
            self.note("-- allowed once: EPERM")
            found = super()._do(client, call)
        return found

    def _creation(self, at: Scene) -> Calls:
        calls: Calls = [("mkdir", path, 0o777) for path in (at.here, at.there, at.directory)]
        calls += [("write_file", path, os.O_CREAT, self.pick.tag(), 5000) for path in (at.file, at.other)]
        return [*calls, ("setxattr", at.inode, XATTR, b"old", 0)]

    def _look(self, client: str, at: Scene) -> None:
        """A listing or a lookup can refresh what another call would find stale, so the order varies."""
        first: Calls = [call for slot in (0, 1) for call in (("fstat", slot), ("pread", slot, 10_000, 0))]
        first += [("stat", at.inode), ("stat", at.file), ("getxattr", at.inode, XATTR), ("listxattr", at.inode)]
        then: Calls = [(verb, path) for verb in ("list", "stat") for path in (at.here, at.there)]
        then += [("stat", path) for path in (at.directory, at.other, at.absent)]
        then += [("read_file", path) for path in (at.file, at.other)]
        for calls in (first, then) if self.random.random() < 0.7 else (first + then,):
            self._perform_all(client, self.random.sample(calls, len(calls)))

    def _compare_times(self, observer: str, changer: str, at: Scene) -> None:
        """The model has other times."""
        for path in (at.here, at.there):
            seen, made = (self.views[client].do(("stat", path)) for client in (observer, changer))
            if Refused in (type(seen), type(made)) or seen.mtime != made.mtime:
                raise Failure(f"{path} is {seen} on {observer}, but {made} on {changer}")
