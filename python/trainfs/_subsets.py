"""Gives a Subset of Parquet rows the shards of its dataset, because a full shuffle would decode a row group per row."""

from __future__ import annotations

import bisect
import itertools
import weakref
from collections.abc import Iterator, Sequence
from typing import Any

import numpy


class SortedRows:
    whole_shards = True

    def __init__(self, dataset: Any, indices: Sequence[int]) -> None:
        self._dataset, self._indices, self.shard_nodes = dataset, indices, dataset.shard_nodes
        self._starts = [bisect.bisect_left(indices, at) for at in itertools.accumulate(dataset.shard_sizes, initial=0)]
        self.shard_sizes = numpy.diff(self._starts).tolist()
        decoded_rows = sum(itertools.compress(dataset.shard_sizes, self.shard_sizes))
        self.total_bytes = dataset.total_bytes * decoded_rows // len(dataset)

    def __len__(self) -> int:
        return len(self._indices)

    def expect_windows(self, window_bytes: float) -> bool:
        return hasattr(self._dataset, "expect_windows") and bool(self._dataset.expect_windows(window_bytes))

    def read_ahead_steps(self, samples: range) -> Iterator[int]:
        at = samples.start
        while at < samples.stop:
            yield from self._dataset.read_ahead_steps(range(self._indices[at], self._indices[at] + 1))
            at = self._starts[bisect.bisect_right(self._starts, at)]


_known: weakref.WeakKeyDictionary[Any, tuple[Any, SortedRows | None]] = weakref.WeakKeyDictionary()


def sorted_rows(subset: Any) -> SortedRows | None:
    """Returns None unless the indices ascend."""
    indices = subset.indices
    if subset not in _known or _known[subset][0] is not indices:
        ascends = indices.step > 0 if isinstance(indices, range) else (numpy.diff(indices) >= 0).all()
        _known[subset] = indices, SortedRows(subset.dataset, indices) if ascends else None
    return _known[subset][1]
