"""Faults in the middle of a download. Their files have a link of their own, so no other reader meets wrong bytes."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING

from ..actions import Incomplete
from ..base import TIMEOUT_SECONDS, CommandFailed, Failure, execute
from ..faults import Fault
from . import store

if TYPE_CHECKING:
    from ..run import Run

RANGE_BYTES = 8 << 20  # of one request
SMALL, LARGE = "small", "large"  # The first is verified before any read returns.
SIZES = {SMALL: 300_000, LARGE: 2 * RANGE_BYTES + 1_500_000}
READERS = 3


def _mdt(run: Run) -> int:
    return run.plan.random("shards-mdt").randrange(run.plan.mdts)


def link(run: Run) -> None:
    random, originals, top = run.plan.random(store.SHARDS), run.dir / store.SHARDS, run.mounts[0].path / store.SHARDS
    originals.mkdir()
    for name, size in SIZES.items():
        (originals / name).write_bytes(random.randbytes(size))
    store.Prefix(store.SHARDS).put_tree(originals)
    execute("tfs", "mkdir", "-i", _mdt(run), "-m", "755", top)
    execute("tfs", "bucket", "link", top, store.SHARDS)


class DownloadFault(Fault):
    needs = ("bucket",)

    def path(self, name: str) -> Path:
        return self.random.choice(self.run.mounts).path / store.SHARDS / name

    @contextlib.contextmanager
    def released(self, name: str) -> Iterator[Path]:
        """Yields the file on one mount. At the end, that mount and any other must read the right bytes."""
        with self.claim([store.NAME]):  # the proxy
            try:
                execute("tfs", "bucket", "release", self.run.mounts[0].path / store.SHARDS / name)
            except CommandFailed as failure:  # Another fault overlaps this one, or the manager moves the file.
                self.say(str(failure))
                raise Incomplete from failure
            yield (path := self.path(name))
            self.run.bucket.call("s3_clear")
            store.await_agents(store.SHARDS)
            for each in (path, self.path(name)):
                self.compare(each, 0, SIZES[name])
            store.await_agents(store.SHARDS)

    def inject(self, action: str, name: str, *conditions: str) -> None:
        self.run.bucket.call("s3_fault", action, "kind=get", f"key={store.SHARDS}/{name}", *conditions)

    def compare(self, path: Path, offset: int, length: int, statuses: tuple[int, ...] = (0,)) -> None:
        original = self.run.dir / store.SHARDS / path.name
        execute("cmp", "-i", offset, "-n", length, original, path, statuses=statuses, seconds=TIMEOUT_SECONDS)


class CorruptDownload(DownloadFault):
    """No byte of the small file may be wrong, and no reader may reach the end of the large one after a wrong byte."""

    def perform(self) -> None:
        failures = 0
        for name in SIZES:
            with self.released(name) as path:
                start = self.random.randrange(0, SIZES[name], RANGE_BYTES)
                conditions = [f"from={start}"] * (start > 0) + ["times=1"] * (self.random.random() < 0.4)
                self.say(" ".join((str(path), *conditions)))
                self.inject("flip", name, *conditions)
                failures += not self.read(path)
        if not failures:
            raise Incomplete

    def read(self, path: Path) -> bool:
        """Returns False after EIO."""
        copy, is_whole = self.run.dir / self.name, True
        try:
            execute("dd", f"if={path}", f"of={copy}", "bs=128K", seconds=TIMEOUT_SECONDS)
        except CommandFailed as failure:
            if "Input/output error" not in failure.output:
                raise
            is_whole = False
        found, wanted = copy.read_bytes(), (self.run.dir / store.SHARDS / path.name).read_bytes()
        copy.unlink()
        if found != wanted if is_whole else path.name == SMALL and not wanted.startswith(found):
            raise Failure(f"{path} has returned the bytes of a corrupt download")
        return is_whole


class InterruptedRestore(DownloadFault):
    """A read returns while the proxy holds the last range. Then a node dies while others read at random offsets.

    Sometimes the first read has got wrong bytes, whose check never takes place. They must not stay in any cache.
    """

    def victims(self) -> list[str]:
        raise NotImplementedError

    @contextlib.contextmanager
    def without_restarts(self) -> Iterator[None]:
        """A restarted client cannot compare its early reads with a second download, and fails their handles."""
        with contextlib.ExitStack() as stack:
            for name in self.mounts():
                stack.enter_context(self.claim([name]))
            yield

    def perform(self) -> None:
        is_corrupt = self.random.random() < 0.3
        statuses = (0, 1, 2) if is_corrupt else (0,)
        with self.released(LARGE) as path, self.without_restarts(), ThreadPoolExecutor(READERS) as pool:
            self.inject("hold", LARGE, f"from={2 * RANGE_BYTES}")
            if is_corrupt:
                self.inject("flip", LARGE, "times=1")
            self.say(f"{path}{', with a corrupt range' * is_corrupt}")
            self.compare(path, 0 if is_corrupt else self.random.randrange(RANGE_BYTES), 4096, statuses)
            offsets = (
                self.random.randrange(2 * RANGE_BYTES, SIZES[LARGE]),
                *self.random.sample(range(SIZES[LARGE]), READERS - 1),
            )
            reads = [
                pool.submit(
                    self.compare, self.path(LARGE), offset, self.random.choice((4096, 1 << 20, SIZES[LARGE])), statuses
                )
                for offset in offsets
            ]
            if victims := self.victims():
                with self.claim(victims) as name:
                    self.cluster.stop(name)
                    self.last(f"{name} is down", longest_seconds=4)
                    self.cluster.start(name)
            self.run.bucket.call("s3_clear")
            for read in reads:
                read.result()
        if not victims:
            raise Incomplete


class KillRestoringAgent(InterruptedRestore):
    def victims(self) -> list[str]:
        return [agent for agent in store.AGENTS if store.has_tasks(agent, store.SHARDS)]


class KillRestoringMds(InterruptedRestore):
    def victims(self) -> list[str]:
        """The leader of the file's MDT."""
        with contextlib.suppress(CommandFailed):  # Another fault has hit an MDS.
            return self.cluster.leaders(_mdt(self.run))
        return []
