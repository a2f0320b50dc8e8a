"""Brings the part of a shard that a process is working on into the page cache, which all workers share.

A sampler shuffles within a window of shards, so a node soon needs all of a shard, or of its rank's span in it. A few
large reads then cost far less than one small read for each sample.
"""

from __future__ import annotations

import time
from typing import Any

from ._storage import Storage

# A shard is busy once a process has read this many of its samples, and this fraction of them, in one period.
_BUSY_SAMPLES_MIN, _BUSY_FRACTION = 32, 1 / 1024
_PERIOD_SECONDS = 60  # after that, the pages may be gone, or the rank may have another span
# Each further sample reads ahead the larger of these: bytes, and samples of the average size.
_STEP_BYTES, _STEP_SAMPLES = 1 << 20, 16


class ReadAhead:
    """For a shard of `samples` samples, in files that have `total`. Threads need no lock, since it only gives hints."""

    def __init__(self, samples: int, total: int) -> None:
        self._total, self._busy_reads = total, max(_BUSY_SAMPLES_MIN, samples * _BUSY_FRACTION)
        self._begin_period()

    def _begin_period(self) -> None:
        self._end = time.monotonic() + _PERIOD_SECONDS
        self._reads, self._first, self._last = 0, self._total, 0
        self._regions: dict[int, tuple[int, int, int]] = {}  # for each file: position, end, and step, in bytes

    def is_busy_after(self, numbers: list[int]) -> bool:
        """Takes note of the samples that are about to be read."""
        if time.monotonic() > self._end:
            self._begin_period()
        if self._reads < self._busy_reads:
            self._reads += len(numbers)
            self._first, self._last = min(self._first, *numbers), max(self._last, *numbers)
        return self._reads >= self._busy_reads

    def advance(self, storage: Storage, files: dict[int, Any], samples: int) -> None:
        regions = self._regions
        for number, file in list(files.items()):
            if number not in regions:
                size = storage.status(file).st_size
                begin, end = size * self._first // self._total, size * (self._last + 1) // self._total
                regions[number] = begin, end, max(_STEP_BYTES, _STEP_SAMPLES * size // self._total)
            position, end, step = regions[number]
            if position < end:
                length = min(samples * step, end - position)
                regions[number] = position + length, end, step
                storage.read_ahead(file, position, length)
