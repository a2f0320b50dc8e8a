"""Lets the datasets read the windows ahead that a rank is about to use."""

from __future__ import annotations

import itertools
import math
from collections.abc import Iterable, Iterator
from typing import Any

from ._layout import bytes_of, datasets_of
from ._mixing import leaves_of, own_shards
from ._ordering import Span, Window
from ._read_ahead import Job, background
from ._schedule import Schedule

_LOOK_SAMPLES_MAX = 1024  # between two looks at the position


def _merged(spans: Iterable[Span]) -> list[Span]:
    merged: list[Span] = []
    for start, end in sorted(spans):
        merged.append((merged.pop()[0] if merged and merged[-1][1] == start else start, end))
    return merged


class Windows:
    """Create it before the workers start, because it tells the datasets what to expect."""

    def __init__(self, dataset: Any, windows: list[int]) -> None:
        self._readers: dict[int, list[tuple[int, Any]]] = {}  # by source: datasets, each with its first sample
        self._look_samples = _LOOK_SAMPLES_MAX
        for number, source in enumerate(datasets_of(dataset)):
            size = 0.0
            if windows:
                size = bytes_of(source) * windows[number] / max(len(source), 1) or math.inf
            for first, leaf in leaves_of(source):
                if own_shards(leaf) and hasattr(leaf, "expect_windows") and leaf.expect_windows(size) and size:
                    self._readers.setdefault(number, []).append((first, leaf))
                    self._look_samples = min(self._look_samples, max(windows[number] // 8, 64))

    def samples(self, schedule: Schedule, rank: int, start: int) -> Iterator[int]:
        """Returns what schedule.samples() does."""
        if not self._readers:
            return schedule.samples(rank, start)
        return itertools.chain.from_iterable(self._stretches(schedule, rank, start))

    def _stretches(self, schedule: Schedule, rank: int, start: int) -> Iterator[Iterator[int]]:
        samples = schedule.samples(rank, start)
        jobs: dict[object, Job] = {}
        for position in range(start, schedule.end, self._look_samples):
            windows = {each[:2]: each for each in schedule.plan.windows_at(rank, position - schedule.first)}
            jobs = {name: jobs.get(name) or background.start(self._steps(each)) for name, each in windows.items()}
            yield itertools.islice(samples, self._look_samples)

    def _steps(self, window: Window) -> Job:
        readers = self._readers.get(window.source, ())
        for (first, leaf), (start, end) in itertools.product(readers, _merged(window.spans()) if readers else ()):
            if samples := range(max(start - first, 0), min(end - first, len(leaf))):
                yield from leaf.read_ahead_steps(samples)
