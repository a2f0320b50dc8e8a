"""A workload in which several mounts write, punch, extend and read one file at the same time.

The file consists of slots. Each has one writer, and shares checksum blocks with the slots of other writers.
"""

import contextlib
import errno
import multiprocessing
import os
import struct

from random_steps import KEEP_SIZE, PUNCH_HOLE
from tree_view import MAPPED_BYTES

from .base import Failure
from .steps import Step
from .worker import Workload

DIRECTORY, FILE, OVERLAPS = "slots", "file", "overlaps"
WRITERS = 3
SLOT_BYTES = 24 << 10
FIRST_SLOTS, SLOTS = 60, 240
PUNCH_EVERY = 7  # versions


def contents(slot, version):
    if version % PUNCH_EVERY == 0:
        return bytes(SLOT_BYTES)
    return struct.pack("<II", slot + 1, version) * (SLOT_BYTES // 8)


class Versions:
    """The model, in memory that all processes share."""

    def __init__(self, path):
        self.started = multiprocessing.RawArray("q", SLOTS)
        self.acknowledged = multiprocessing.RawArray("q", SLOTS)
        self.started[:FIRST_SLOTS] = self.acknowledged[:FIRST_SLOTS] = [1] * FIRST_SLOTS
        with path.open("wb") as file:
            file.write(b"".join(contents(slot, 1) for slot in range(FIRST_SLOTS)))
            file.flush()
            os.fsync(file)

    def check_slot(self, slot, data, oldest):
        """`oldest` is the version that was acknowledged before the read began."""
        allowed = [contents(slot, version) for version in range(oldest, self.started[slot] + 1)]
        if data in allowed:
            return
        # A read that overlaps a write may return a mixture.
        if len(data) != SLOT_BYTES or not all(byte in choices for byte, *choices in zip(data, *allowed, strict=True)):
            found = sorted(set(struct.iter_unpack("<II", data[: len(data) // 8 * 8])))[:4]
            raise Failure(f"slot {slot} has {len(data)} bytes with {found}, should be ({slot + 1}, {oldest}) or later")

    def check_size(self, size, oldest):
        least, most = slot_count(oldest) * SLOT_BYTES, slot_count(self.started) * SLOT_BYTES
        if not least <= size <= most:
            raise Failure(f"the size is {size}, should be from {least} to {most}")

    def check_file(self, data, oldest):
        self.check_size(len(data), oldest)
        for slot in range(slot_count(oldest)):
            self.check_slot(slot, data[slot * SLOT_BYTES : (slot + 1) * SLOT_BYTES], oldest[slot])


def slot_count(versions):
    return next(slot + 1 for slot in reversed(range(SLOTS)) if versions[slot])


class SlotStep(Step):
    """`perform` takes a SlotUser."""


class ConcurrentWrite(SlotStep):
    share = 1
    weight = 20

    def perform(self, user):
        own = range(user.number, min(slot_count(user.versions.acknowledged) + WRITERS, SLOTS), WRITERS)
        user.write(own[-1] if user.random.random() < 0.1 else user.random.choice(own))


class ConcurrentRead(SlotStep):
    share = 1
    weight = 20

    def perform(self, user):
        slot = user.random.randrange(slot_count(user.versions.acknowledged))
        oldest = user.versions.acknowledged[slot]
        user.versions.check_slot(slot, user.view.pread(FILE, SLOT_BYTES, slot * SLOT_BYTES), oldest)


class ConcurrentLoad(SlotStep):
    weight = 8

    def perform(self, user):
        if not user.view.maps:
            user.view.map(FILE, user.path / FILE, os.O_RDONLY)
        slot = user.random.randrange(MAPPED_BYTES // SLOT_BYTES)
        oldest = user.versions.acknowledged[slot]
        user.versions.check_slot(slot, user.view.load(FILE, slot * SLOT_BYTES, SLOT_BYTES), oldest)


class ConcurrentStat(SlotStep):
    def perform(self, user):
        oldest = user.versions.acknowledged[:]
        user.versions.check_size(user.view.fstat(FILE).bytes, oldest)


class ConcurrentSync(SlotStep):
    weight = 1

    def perform(self, user):
        user.sync()


class ConcurrentReopen(SlotStep):
    weight = 0.5

    def perform(self, user):
        user.open()


class ConcurrentFork(SlotStep):
    weight = 0.5

    def perform(self, user: "SlotUser") -> None:
        user.view.fork(user.random.random() < 0.5)


class OverlappingWrite(SlotStep):
    """No model knows which of the writes wins, but all replicas must agree on it."""

    weight = 8

    def perform(self, user):
        tag, length, offset = (user.random.randrange(1, 128 << 10) for _ in range(3))
        user.view.pwrite(OVERLAPS, tag, length, offset)


class SlotUser(Workload):
    rest_seconds = 0.04

    def __init__(self, number, mount, run):
        super().__init__(f"slots{number}", run)
        self.number, self.mount, self.versions = number, mount, run.versions
        self.path = mount.path / DIRECTORY
        self.steps = [kind() for kind in run.plan.enabled(SlotStep)]

    def begin(self):
        super().begin()
        self.view = self.mount.view(DIRECTORY)
        self.open()

    def open(self):
        for name in (FILE, OVERLAPS):
            self.view.open(name, self.path / name, os.O_RDWR, 0)

    def step(self):
        if self.absent == self.mount.name:
            return
        (step,) = self.random.choices(self.steps, [step.weight for step in self.steps])
        self.note(f"{self.mount.name} {step.name}")
        with self._allowing_errors():
            if len(self.view.handles) < 2:  # A close has failed.
                self.open()
            step.perform(self)
            self.counts[step.name] += 1

    @contextlib.contextmanager
    def _allowing_errors(self):
        try:
            yield
        except OSError as error:
            if errno.errorcode[error.errno] not in self.allowed_errors.get(self.mount.name, ()):
                raise
            self.note(f"-- allowed: {error}")

    def write(self, slot):
        version = self.versions.started[slot] = self.versions.acknowledged[slot] + 1
        self.note(f"  slot {slot}, version {version}")
        if version % PUNCH_EVERY == 0:
            self.view.fallocate(FILE, KEEP_SIZE | PUNCH_HOLE, slot * SLOT_BYTES, SLOT_BYTES)
        elif os.pwrite(self.view.handles[FILE], contents(slot, version), slot * SLOT_BYTES) != SLOT_BYTES:
            if self.mount.name in self.allowed_errors:
                return
            raise Failure(f"a write of slot {slot} was short")
        if self.mount.name in self.allowed_errors:
            self.view.fsync(FILE)
        self.versions.acknowledged[slot] = version

    def sync(self):
        self.view.sync_handles()

    def allow_errors(self, errors):
        if self.mount.name in self.allowed_errors:  # Each descriptor may still have an error to report.
            for name in self.view.handles:
                with self._allowing_errors():
                    self.view.fsync(name)
            if self.view.maps:
                with self._allowing_errors():
                    os.fsync(self.view.maps[FILE].fd)
        super().allow_errors(errors)

    def leave(self, name):
        if name == self.mount.name and self.mount.buffers:
            self.sync()
        super().leave(name)

    def rejoin(self):
        if self.absent == self.mount.name:
            self.view.abandon()
            self.open()
        super().rejoin()

    def finish(self):
        self.sync()
        self.view.end()
        super().finish()
