"""A job that writes checkpoints, forks, and ignores errors. It uses no name twice, so it repairs no loss.

`python3 -m soak.losses.job DIRECTORY STYLE SEED ORDERS JOURNAL` runs it. ORDERS is a file with the current Order.
"""

import contextlib
import enum
import errno
import itertools
import json
import os
import random
import sys
import time
import zlib
from collections.abc import Callable
from pathlib import Path
from typing import Any

from ..base import TIME_FACTOR
from ..machine import fork_and_wait
from .journal import PUBLISHED, Call

STYLES = "files", "locks", "stream"
LAST_CHECKPOINT = "last"
REST_SECONDS = 0.008 * TIME_FACTOR  # before each call; less than a change waits in the queue


class Order(enum.StrEnum):
    WORK = enum.auto()
    QUEUE = enum.auto()  # Stay in this checkpoint, and avoid calls that wait for the MDS.
    FORK = enum.auto()  # Fork twice, and rest.
    REST = enum.auto()
    FINISH = enum.auto()  # Complete this checkpoint and two more.
    QUIT = enum.auto()  # Exit without another call.


def sync_directory(path: str) -> None:
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


class Job:
    def __init__(self, style: str, seed: str, orders: Path, journal: Path) -> None:
        self.style, self.random, self.orders = style, random.Random(seed), orders
        self.journal = journal.open("a", buffering=1)
        self.calls, self.names = itertools.count(), itertools.count()
        self.order = Order.WORK
        self.older: list[str] = []  # the files of this checkpoint that still have their first mode and name

    def await_turn(self) -> None:
        while True:
            time.sleep(REST_SECONDS)
            former, self.order = self.order, Order(self.orders.read_text())
            if self.order == Order.QUIT:
                sys.exit()
            if self.order == Order.FORK != former:
                self.record("fork", "", None, lambda: [fork_and_wait(execs) for execs in (True, False)])
            if self.order not in (Order.FORK, Order.REST):
                return

    def record(self, verb: str, path: str, value: Any, function: Callable[[], Any]) -> Any:
        call, result = Call(next(self.calls), verb, path, value, time.monotonic()), None
        self.journal.write(json.dumps(vars(call)) + "\n")
        try:
            result = function() or True
            if verb == "write" and result != value[1]:
                raise OSError(errno.EIO, "short write")
        except OSError as error:
            call.error = errno.errorcode[error.errno or 0]
        call.ended = time.monotonic()
        self.journal.write(json.dumps(vars(call)) + "\n")
        return result

    def call(self, verb: str, path: str, function: Callable[..., Any], *arguments: Any, value: Any = None) -> Any:
        """Returns None if the call fails."""
        self.await_turn()
        return self.record(verb, path, value, lambda: function(*arguments))

    def chance(self, share: float) -> bool:
        return self.random.random() < share

    def may_wait(self, share: float) -> bool:
        """The calls that build on a change are most likely just after a fault."""
        return self.order != Order.QUEUE and self.chance(max(share, 0.5) if self.order == Order.FINISH else share)

    def name(self, directory: str, stem: str) -> str:
        return os.path.join(directory, f"{stem}{next(self.names)}")

    def repeat(self, count: int, function: Callable[[], object]) -> None:
        while count > 0 or self.order == Order.QUEUE:
            function()
            count = 0 if self.order == Order.FINISH else count - 1

    def create(self, path: str) -> int | None:
        return self.call("create", path, os.open, path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)

    def publish(self, path: str) -> None:
        for _ in range(2):
            if self.call("rename", path, os.rename, path, path + PUBLISHED):
                return

    def fill(self, path: str, file: int) -> None:
        length = self.random.choice((100, 4096, 5000))
        offsets = itertools.count(self.random.choice((0, 1 << 17)) if self.style == "stream" else 0, length)

        def write() -> None:
            data, offset = self.random.randbytes(length), next(offsets)
            self.call("write", path, os.pwrite, file, data, offset, value=(offset, length, zlib.crc32(data)))

        write()
        if self.style == "stream":
            self.repeat(self.random.randint(20, 100), write)
        if self.style == "stream" or self.chance(0.1):
            self.call("fork", "", fork_and_wait, self.chance(0.5))

    def add_file(self, directory: str) -> None:
        if not (file := self.create(path := self.name(directory, "file"))):
            return
        self.fill(path, file)
        if len(self.older) > 2 and self.chance(0.5):  # The MDS has that file, so its mode can be lost alone.
            self.call("chmod", older := self.older.pop(0), os.chmod, older, 0o644, value=0o644)
        if self.may_wait(0.1):
            self.call("fsync", path, os.fsync, file)
        self.call("close", path, os.close, file)
        if self.may_wait(0.1):
            self.call("chown", path, os.chown, path, 4001, -1, value=4001)
        if self.chance(0.2):
            self.publish(path)
        elif self.chance(0.1):
            self.call("link", link := self.name(directory, "link"), os.link, path, link, value=path)
        else:
            self.older.append(path)

    def take_lock(self, directory: str, held: list[str]) -> None:
        if len(held) > 2 and self.chance(0.4):
            self.call("unlink", path := held.pop(0), os.unlink, path)
        elif file := self.create(path := self.name(directory, "lock")):
            self.call("close", path, os.close, file)
            held.append(path)

    def write_checkpoint(self, top: str) -> None:
        if not self.call("mkdir", top, os.mkdir, top):
            return
        directories, held, self.older = [top], [], []

        def add() -> None:
            directory = self.random.choice(directories)
            if self.style == "locks":
                self.take_lock(directory, held)
            elif self.chance(0.8):
                self.add_file(directory)
            elif self.chance(0.5):
                self.call("symlink", path := self.name(directory, "symlink"), os.symlink, "target", path)
            elif self.call("mkdir", path := self.name(directory, "part"), os.mkdir, path):
                directories.append(path)

        self.repeat(self.random.randint(1, 2) if self.style == "stream" else self.random.randint(8, 20), add)
        if self.style == "locks":
            self.add_file(top)  # which the locks protect
        for directory in directories:
            if self.may_wait(0.2):
                self.call("fsyncdir", directory, sync_directory, directory)
        self.publish(top)

    def run(self) -> None:
        while self.order != Order.FINISH:
            self.write_checkpoint(self.name("", "checkpoint"))
        self.write_checkpoint(self.name("", "checkpoint"))
        self.write_checkpoint(LAST_CHECKPOINT)


if __name__ == "__main__":
    with contextlib.chdir(sys.argv[1]):
        Job(sys.argv[2], sys.argv[3], Path(sys.argv[4]), Path(sys.argv[5])).run()
