"""Brings small samples into the page cache, which all workers share. Large reads cost far less than one for each.

One thread of each process does this, one step at a time. On a slow link it makes way for the reads that are due.
"""

from __future__ import annotations

import atexit
import collections
import contextlib
import mmap
import os
import threading
import time
import weakref
from collections.abc import Iterable, Iterator
from typing import Any

from ._storage import Storage

Job = Iterator[int]  # a generator that yields the bytes that each step has awaited; it ends early if its owner drops it

SAMPLE_BYTES_MAX = 64 << 10  # for larger samples, a read of their own is about as cheap
_STEP_BYTES, _FLIGHT_BYTES_MAX = 1 << 20, 16 << 20  # A slow link has one step in flight.
# A link is slow if its last steps all took longer than this; single ones may only have waited for a CPU. While reads
# are due, the thread then pauses for a multiple of the excess. It never stops for good, since those reads are slow
# because their data is not there yet.
_QUICK_SECONDS, _QUICK_BYTES_PER_SECOND, _JUDGED_STEPS = 1e-3, 250e6, 4
_PAUSE_FACTOR, _PAUSE_SECONDS_MAX, _POLL_SECONDS = 8, 10, 2e-3
# A shard is busy once a process has read this many of its samples, and this fraction of them, in one period.
_BUSY_SAMPLES_MIN, _BUSY_FRACTION = 32, 1 / 1024
_PERIOD_SECONDS = 60  # after that, the pages may be gone, or the rank may have another span

_due = mmap.mmap(-1, 4096)  # a byte for each thread, which forked workers share; a collision only loses a hint


@contextlib.contextmanager
def reads_are_due() -> Iterator[None]:
    slot = threading.get_native_id() % len(_due)
    _due[slot] = 1
    try:
        yield
    finally:
        _due[slot] = 0


def forget_due_reads() -> None:
    """Workers that have exited during a read have left their bytes set."""
    _due[:] = bytes(len(_due))


class _Reader:
    """Its thread runs while there are jobs, and gives them a step each in turn."""

    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        self._lock = threading.Lock()
        self._jobs: collections.deque[weakref.ref[Job]] = collections.deque()
        self._thread: threading.Thread | None = None
        self._is_exiting = False
        self._flight_bytes, self._flight_bytes_max = 0, _STEP_BYTES

    def start(self, job: Job) -> Job:
        with self._lock, contextlib.suppress(RuntimeError):  # The process may be unable to start a thread.
            if self._thread is None:
                thread = threading.Thread(target=self._run, name="trainfs-read-ahead", daemon=True)
                thread.start()
                self._thread = thread
            # Earlier steps may have been cached, or have used another link.
            self._flight_bytes, self._flight_bytes_max = 0, _STEP_BYTES
            self._jobs.append(weakref.ref(job))
        return job

    def wait(self, seconds: float) -> None:
        if thread := self._thread:
            thread.join(seconds)

    def stop(self) -> None:
        """It waits for the step in flight, because the interpreter is about to free its buffers."""
        self._is_exiting = True
        self.wait(2)

    @property
    def is_quick(self) -> bool:
        return self._flight_bytes_max > 2 * _STEP_BYTES

    def to_await(self, requested: int) -> int:
        """Returns the bytes in flight if the job must now wait for them, and otherwise 0."""
        total = self._flight_bytes + requested
        self._flight_bytes = 0 if total + requested > self._flight_bytes_max else total
        return total - self._flight_bytes

    def _run(self) -> None:
        excesses: collections.deque[float] = collections.deque(maxlen=_JUDGED_STEPS)
        begun = time.monotonic()
        while True:
            with self._lock:
                if not self._jobs or self._is_exiting:
                    self._thread = None
                    return
                job = self._jobs.popleft()
            try:
                size = next(job() or iter(()))
            except Exception:  # The job has ended or failed. The read of a sample reports its own error.
                continue
            self._jobs.append(job)
            if size:
                excesses.append(time.monotonic() - begun - _QUICK_SECONDS - size / _QUICK_BYTES_PER_SECOND)
                larger = min(2 * self._flight_bytes_max, _FLIGHT_BYTES_MAX)
                self._flight_bytes_max = larger if excesses[-1] < 0 else max(self._flight_bytes_max // 4, _STEP_BYTES)
                factor = _PAUSE_FACTOR * len(excesses) / _JUDGED_STEPS
                end = time.monotonic() + min(factor * min(excesses), _PAUSE_SECONDS_MAX)
                while time.monotonic() < end and _due.find(b"\1", 0) >= 0 and not self._is_exiting:
                    time.sleep(_POLL_SECONDS)
                begun = time.monotonic()


background = _Reader()
os.register_at_fork(after_in_child=background.reset)
atexit.register(background.stop)


def steps_of(storage: Storage, extents: Iterable[tuple[Any, int, int]]) -> Job:
    for file, begin, end in extents:
        offsets = collections.deque(range(begin, end, _STEP_BYTES))
        while offsets:
            # Going forwards starts the client's own read-ahead, which would fill a slow link.
            offset = offsets.popleft() if background.is_quick else offsets.pop()
            storage.read_ahead(file, offset, length := min(_STEP_BYTES, end - offset))
            if awaited := background.to_await(length):
                storage.read_ranges([(file, offset + length - 1, 1)])
            yield awaited


class ShardUse:
    """Guesses the span of a shard that a process works on, if no sampler announces it. It needs no lock for a hint."""

    def __init__(self, samples: int) -> None:
        self._busy_reads = max(_BUSY_SAMPLES_MIN, samples * _BUSY_FRACTION)
        self._end, self._reads, self.first, self.last = 0.0, 0, 0, 0
        self.job: Job | None = None

    def becomes_busy(self, numbers: list[int]) -> bool:
        """Takes note of the samples that are about to be read. It is true once in a period."""
        if (now := time.monotonic()) > self._end:
            self._end, self._reads, self.first, self.last = now + _PERIOD_SECONDS, 0, numbers[0], numbers[0]
        if self._reads >= self._busy_reads:
            return False
        self._reads += len(numbers)
        self.first, self.last = min(self.first, *numbers), max(self.last, *numbers)
        return self._reads >= self._busy_reads
