"""The model of a linked directory with checkpoints and snapshots. It holds that no *kept* data is ever lost.

Data is kept if it was made in the cluster, or has been loaded into a snapshot. The rules are:

1. Kept data is released only while its version is current.
2. A refresh neither replaces nor removes a file that was made here. It restores kept data whose version is old.
3. An export leaves no file that was made here released to the version that it hides.
4. Each read returns the file's data, unless the file was released by these rules and its version was then erased.

No agent can prevent a deletion between its check and its release. So before any object changes, the model waits for the
agents' tasks and looks at all files. Each release that it finds thus belongs to exactly one state of the bucket.
"""

from __future__ import annotations

import dataclasses
import enum
import errno
import os
import re
import time
from collections.abc import Callable
from pathlib import Path
from typing import TYPE_CHECKING

from ..base import CommandFailed, Failure, execute
from ..trees import difference
from . import store
from .store import Version, digest

if TYPE_CHECKING:
    from .job import Job

RUNS = "near", "far", "striped"
BASE, MODEL = "base.pt", "last/model.pt"  # in each run; the first comes from the bucket
ARCHIVE = "archive"  # No step reads it, so a lack of space meets its files first.
WITNESS = f"{ARCHIVE}/current"
COLD_SECONDS = 32  # The agents spare a file for 30.
OUTCOMES = RELEASED, REFUSED, RESCUED, SURVIVED, DESTROYED = (
    "rightly-released",
    "release-refused",
    "restored-in-time",
    "read-from-last-copy",
    "destroyed-by-owner",
)


class Source(enum.Enum):
    IMPORTED = enum.auto()  # It must follow its object.
    MOVED = enum.auto()  # It was imported from an export, or renamed or rolled back since. It may stay.
    MADE_HERE = enum.auto()


@dataclasses.dataclass
class File:
    data: bytes = dataclasses.field(repr=False)
    source: Source
    is_released: bool = False
    was_loaded: bool = False  # into a snapshot
    version: Version | None = None  # None: it is new or dirty

    def is_kept(self) -> bool:
        return self.source is Source.MADE_HERE or self.was_loaded

    def moved(self) -> File:
        source = Source.MOVED if self.source is Source.IMPORTED else self.source
        return dataclasses.replace(self, source=source, was_loaded=False)


def is_sealed(name: str) -> bool:
    return "/.snapshots/" in name


class Results:
    def __init__(self, job: Job) -> None:
        self.job, self.objects = job, store.Prefix(store.RESULTS)
        self.files: dict[str, File] = {}  # by path in the directory, also those of snapshots
        self.snapshots: list[str] = []
        self.stored: dict[Version, bool] = {}  # whether each is current
        self.data: dict[str | None, bytes] = {}  # by digest
        self.exported: set[Version] = set()
        self.imported: set[Version] = set()
        self.cold_at = 0.0  # when the agents may release WITNESS

    def top(self) -> Path:
        return self.job.mount() / store.RESULTS

    def link(self) -> None:
        job, top = self.job, self.top()
        job.tfs("mkdir", "-i", job.random.randrange(job.mdts), top)
        for run, placement in zip(RUNS, (("-i", 0), ("-i", job.mdts - 1), ("-c", job.mdts)), strict=True):
            job.tfs("mkdir", *placement, top / run)
        for folder in (*RUNS, ARCHIVE):
            self.put(f"{folder}/{BASE}", job.new_data())
        job.tfs("bucket", "link", "--merge", top, store.RESULTS)
        self._follow_bucket({})
        self.load(self.snapshot(ARCHIVE))
        for name in (f"{ARCHIVE}/deleted", f"{ARCHIVE}/overwritten", WITNESS, *(f"{run}/{MODEL}" for run in RUNS)):
            self.write(top, name)
        self.export("", top)
        self.cold_at = time.monotonic() + COLD_SECONDS
        for name, data in (("deleted", None), ("overwritten", job.new_data()), (BASE, job.new_data())):
            self.put(f"{ARCHIVE}/{name}", data)

    def finish(self) -> None:
        self.expire()
        self.refresh()
        for name in self.files:
            self.read(name)
        for snapshot in list(self.snapshots):
            self.delete_snapshot(snapshot)

    def below(self, path: str) -> dict[str, File]:
        """The files that a command on this path meets."""
        return {
            name: file
            for name, file in self.files.items()
            if (not path or f"{name}/".startswith(f"{path}/")) and is_sealed(name) == is_sealed(path)
        }

    def current(self) -> dict[str, Version]:
        return {version.key: version for version, is_current in self.stored.items() if is_current}

    def is_current(self, file: File) -> bool:
        return file.version is not None and self.stored.get(file.version, False)

    def is_destroyed(self, file: File) -> bool:
        return file.is_released and file.version not in self.stored

    def audit(self) -> None:
        """Learns the state of each file, and judges the releases since the last call."""
        if not self.files:
            return
        for name, state in self.job.states(self.top(), self.files).items():
            file, is_clean = self.files[name], state["released"] or (state["archived"] and not state["dirty"])
            file.version = self.objects.known.get((state["key"], state["version"])) if is_clean else None
            if is_clean and (not file.version or file.version.digest != digest(file.data)):
                raise Failure(f"{name} counts as equal to a version that does not have its data: {state}")
            if state["released"] and not file.is_released:
                self.job.note(f"-- {name} has been released to {file.version}")
                if file.version not in self.stored or (file.is_kept() and not self.is_current(file)):
                    raise Failure(f"the last copy of {name} was released, although its version is not current: {file}")
                self.job.counts[RELEASED] += file.is_kept()
            file.is_released = state["released"]
            file.was_loaded |= is_sealed(name) and not file.is_released

    def _settle(self) -> None:
        if not self.job.is_space_short:
            store.await_agents(store.RESULTS, "")  # The export of a new file has no bucket yet.
        self.audit()

    def take_back_witness(self) -> bool:
        """Returns whether the agents have released it."""
        self.audit()
        if is_released := self.files[WITNESS].is_released:
            self.load(WITNESS)
            self.cold_at = time.monotonic() + COLD_SECONDS
        return is_released

    # The bucket's owner

    def put(self, key: str, data: bytes | None) -> None:
        self._settle()
        self.job.note(f"the owner {'deletes' if data is None else 'writes'} {key}")
        self.objects.put(key, data)
        if data is not None:
            self.data[digest(data)] = data
        self._list(key)

    def expire(self) -> bool:
        """Erases all versions but the current ones, as a lifecycle rule does. Returns whether there were any."""
        self._settle()
        old = [version for version, is_current in self.stored.items() if not is_current]
        for version in old:
            self.job.note(f"the owner erases {version}")
            self.objects.erase(version)
            del self.stored[version]
        self.data = {version.digest: self.data[version.digest] for version in self.stored}
        return bool(old)

    def _list(self, start: str) -> set[Version]:
        """Returns the new versions."""
        found = self.objects.versions(start)
        if lost := [version for version in self.stored if version.key.startswith(start) and version not in found]:
            raise Failure(f"the bucket has lost {lost}")
        new = found.keys() - self.stored.keys()
        self.stored |= found
        return new

    # The job

    def write(self, top: Path, name: str) -> None:
        data = self.job.new_data()
        self.job.note(f"write {top / name}: {digest(data)}")
        (top / name).parent.mkdir(exist_ok=True)
        with (top / name).open("wb") as file:
            file.write(data)
            file.flush()
            os.fsync(file.fileno())
        self.files[name] = File(data, Source.MADE_HERE)

    def rename(self, top: Path, old: str, new: str) -> None:
        self.job.note(f"rename {top / old} to {new}")
        (top / old).rename(top / new)
        for name in self.below(old):
            self.files[new + name.removeprefix(old)] = self.files.pop(name).moved()

    def remove(self, top: Path, path: str) -> None:
        self.job.note(f"remove {top / path}")
        for name in self.below(path):
            (top / name).unlink()
            del self.files[name]
        if (top / path).exists():
            (top / path).rmdir()

    def sync(self, top: Path, folder: str) -> None:
        execute("sync", *(directory for directory, _, _ in os.walk(top / folder)))

    def read(self, name: str) -> None:
        file, path = self.files[name], self.top() / name
        self.job.note(f"read {path}")
        try:
            found = path.read_bytes()
        except OSError as error:
            if error.errno != errno.EIO or not self.is_destroyed(file):
                raise Failure(f"the data of {name} is lost: {error}; it was {file}") from None
            self.job.counts[DESTROYED] += file.is_kept()
            return
        if found != file.data:
            raise Failure(f"{path} has {difference(file.data, found)}")
        self.job.counts[SURVIVED] += (
            file.is_kept() and not file.is_released and file.version not in {None, *self.stored}
        )

    # The commands

    def _transfer(self, verb: str, top: Path, path: str, may_fail: Callable[[str, File], bool]) -> set[str]:
        """Returns the files that have failed."""

        def attempt() -> set[str]:
            try:
                execute("tfs", "bucket", verb, "--json", top / path)
            except CommandFailed as failure:
                self.job.note(f"-- {failure.output.strip()}")
                summary, *lines = failure.output.splitlines() or [""]
                names = set(re.findall(rf"{re.escape(str(top))}/([\w./]+)", "\n".join(lines)))
                if not (summary.startswith("{") and len(names) == len(lines) > 0 and names <= excused):
                    raise
                return names
            return set()

        excused = {name for name, file in self.below(path).items() if may_fail(name, file)}
        self.job.note(f"tfs bucket {verb} {top / path}")
        return self.job.insist(attempt)

    def load(self, path: str) -> None:
        failed = self._transfer("load", self.top(), path, lambda _, file: self.is_destroyed(file))
        for name, file in self.below(path).items():
            if name not in failed:
                file.is_released, file.was_loaded = False, is_sealed(name)

    def release(self, path: str) -> None:
        self._settle()
        failed = self._transfer("release", self.top(), path, lambda _, file: not self.is_current(file))
        self.job.counts[REFUSED] += sum(self.files[name].is_kept() for name in failed if self.files[name].version)
        self.audit()

    def export(self, path: str, top: Path) -> None:
        """`top` is on the mount that has made the changes."""

        def may_fail(name: str, file: File) -> bool:
            if self.is_destroyed(file):
                return True
            if name not in before:
                return file.source is not Source.MADE_HERE
            return before[name] not in self.exported and before[name].digest != digest(file.data)

        self._settle()
        before, files = self.current(), self.below(path)
        safe = self._released(lambda file: file.source is Source.MADE_HERE and self.is_current(file))
        failed = self._transfer("export", top, path, may_fail)
        self.sync(top, path)
        store.await_agents(store.RESULTS, "")
        for version in self._list(path):
            if version.key not in files or version.digest != digest(files[version.key].data):
                raise Failure(f"an export has stored {version}, which is not the data of that file")
            if version.key in before and before[version.key] not in self.exported | self.imported:
                raise Failure(f"an export has overwritten the foreign {before[version.key]}")
            self.exported.add(version)
            self.data[version.digest] = files[version.key].data
        self.audit()
        for name in files.keys() - failed:
            if not files[name].version or files[name].version != self.current().get(name):
                raise Failure(
                    f"after its export, {name} is {files[name]}, but the bucket has {self.current().get(name)}"
                )
        self._check_restored(safe, "an export")

    def refresh(self) -> None:
        self._settle()
        inodes = self._inodes()
        endangered = self._released(lambda file: file.is_kept() and not self.is_destroyed(file))
        self.job.note(f"-- {self.job.tfs('bucket', 'refresh', '--json', self.top()).strip()}")
        self._follow_bucket(inodes)
        self._check_restored(endangered, "a refresh")

    def _follow_bucket(self, inodes_before: dict[str, int]) -> None:
        inodes, current = self._inodes(), self.current()
        for name, file in self.below("").items():
            is_equal = name in current and current[name].digest == digest(file.data)
            if inodes.get(name) != inodes_before.get(name):
                if is_equal or (file.source is Source.MADE_HERE and not self.is_destroyed(file)):
                    raise Failure(f"a refresh has {'replaced' if name in inodes else 'removed'} {name}: {file}")
                del self.files[name]
            elif file.source is Source.IMPORTED and not is_equal:
                raise Failure(f"after a refresh, {name} is {file}, but the bucket has {current.get(name)}")
        for name in current.keys() - self.files.keys():
            source = Source.MOVED if current[name] in self.exported else Source.IMPORTED
            self.files[name] = File(self.data[current[name].digest], source, is_released=True)
            self.imported.add(current[name])
        if wrong := inodes.keys() ^ self.below("").keys():
            raise Failure(f"after a refresh, these files are missing or unexpected: {' '.join(wrong)}")
        self.audit()

    def _inodes(self) -> dict[str, int]:
        top = self.top()
        paths = (Path(directory, name) for directory, _, names in os.walk(top) for name in names)
        return {str(path.relative_to(top)): path.stat().st_ino for path in paths}

    def _released(self, counts: Callable[[File], bool]) -> dict[str, File]:
        return {name: file for name, file in self.files.items() if file.is_released and counts(file)}

    def _check_restored(self, files: dict[str, File], command: str) -> None:
        for name, file in files.items():
            if not self.is_current(file):
                if file.is_released:
                    raise Failure(f"{command} has left the only copy of {name} in an old version: {file}")
                self.job.counts[RESCUED] += 1

    def snapshot(self, folder: str) -> str:
        """Returns its path."""

        def attempt() -> None:
            try:
                execute("tfs", "snapshot", "create", self.top() / folder, label)
            except CommandFailed:
                self._delete(path)
                raise

        self._settle()
        label = f"s{self.job.pick.tag()}"
        path = f"{folder}/.snapshots/{label}"
        self.job.note(f"create the snapshot {path}")
        self.job.insist(attempt)
        self.snapshots.append(path)
        for name, file in self.below(folder).items():
            self.files[path + name.removeprefix(folder)] = dataclasses.replace(file, was_loaded=not file.is_released)
        return path

    def roll_back(self, snapshot: str, top: Path) -> None:
        self._settle()
        folder, _, label = snapshot.split("/")
        before = self._inodes()
        self.job.tfs("snapshot", "restore", top / folder, label)
        after = self._inodes()
        for sealed, file in self.below(snapshot).items():
            name = folder + sealed.removeprefix(snapshot)
            if name not in before or before[name] != after.get(name) or self.files[name].data != file.data:
                self.files[name] = file.moved()

    def delete_snapshot(self, snapshot: str) -> None:
        self._delete(snapshot)
        self.snapshots.remove(snapshot)
        for name in self.below(snapshot):
            del self.files[name]

    def _delete(self, snapshot: str) -> None:
        folder, _, label = snapshot.split("/")
        self.job.tfs("snapshot", "delete", self.top() / folder, label, statuses=(0, errno.ENOENT))
