"""The default order: each window of a rank has small blocks from many shards, and is shuffled uniformly. Pure.

Its memory grows with the number of shards and ranks. Saved states depend on these orders, so they must never change.
"""

from __future__ import annotations

import functools
from collections.abc import Iterator
from typing import Any, NamedTuple

import numpy

from ._keyed import key_of, permute
from ._ordering import Blocks, Order, Plan, Span, Window, deal, short_name


class _Parts(NamedTuple):
    """Divides range(total) into parts whose lengths differ by at most one, so the last mixes as well as the others."""

    total: int
    parts: int

    def span(self, number: int) -> Span:
        size, longer = divmod(self.total, self.parts)
        return number * size + min(number, longer), (number + 1) * size + min(number + 1, longer)

    def number_at(self, positions: Any) -> Any:
        size, longer = divmod(self.total, self.parts)
        return numpy.maximum(positions // (size + 1), (positions - longer) // size)

    def shuffle_each(self, positions: Any, key: int) -> Any:
        numbers, shuffled = self.number_at(positions), numpy.empty_like(positions)
        for number in numpy.unique(numbers[numpy.diff(numbers, prepend=-1) != 0]).tolist():
            (start, end), inside = self.span(number), numbers == number
            shuffled[inside] = start + permute(positions[inside] - start, end - start, key_of(key, number))
        return shuffled


class _Pool:
    """The spans that some ranks share, laid end to end, with their blocks in a random order.

    A block stays within its group of shards, which limits the files that a rank has open.
    """

    def __init__(self, spans: list[Span], blocks: Blocks, window: int, key: int) -> None:
        self._firsts = numpy.array([start for start, _ in spans], dtype=numpy.int64)
        self._starts = numpy.cumsum([0, *(end - start for start, end in spans)], dtype=numpy.int64)
        self._count, self._key = int(self._starts[-1]), key
        self._block = max(window // blocks.per_window, 1) if blocks.per_window else self._count
        self._rotation = key % self._count if blocks.per_window else 0  # gives each epoch other blocks
        whole = self._count // self._block
        self._groups = _Parts(whole, max(min(len(spans) // blocks.shards, self._count // blocks.window, whole), 1))

    def _offsets(self, positions: Any) -> Any:
        if self._groups.total == 1 and not self._rotation:
            return positions
        numbers, slots = numpy.unique(positions // self._block, return_inverse=True)
        is_whole = numbers < self._groups.total
        numbers[is_whole] = self._groups.shuffle_each(numbers[is_whole], self._key)
        return (numbers[slots] * self._block + positions % self._block + self._rotation) % self._count

    def samples(self, positions: Any) -> Any:
        offsets = self._offsets(positions)
        spans = numpy.searchsorted(self._starts, offsets, side="right") - 1
        return self._firsts[spans] + offsets - self._starts[spans]

    def spans(self, start: int, end: int) -> Iterator[Span]:
        """Yields the samples at these positions."""
        edges = numpy.array([start, *range(start - start % self._block + self._block, end, self._block), end])
        for offset, length in zip(self._offsets(edges[:-1]).tolist(), numpy.diff(edges).tolist()):
            while length:
                span = int(self._starts.searchsorted(offset, side="right")) - 1
                first = int(self._firsts[span] + offset - self._starts[span])
                count = min(length, int(self._starts[span + 1]) - offset)
                yield first, first + count
                offset, length = (offset + count) % self._count, length - count


class FullPlan(Plan):
    """One permutation of all samples, from which the ranks take turns."""

    def own_samples(self, rank: int, positions: Any) -> Any:
        order = self.order
        if order.sticky:
            positions = permute(positions, self.own_count(rank), key_of(order.seed, 8, self.epoch, rank))
        return permute(positions * order.world_size + rank, order.samples, key_of(order.seed, 9, self.split_epoch))


class BlockPlan(Plan):
    """The ranks of a node that stores shards form a pool, and so do all others. A sticky rank has its own pool."""

    def __init__(self, order: Order, epoch: int, blocks: Blocks) -> None:
        super().__init__(order, epoch)
        self._blocks = blocks
        self._pools: dict[int, _Pool] = {}

    @functools.cached_property
    def _division(self) -> tuple[list[tuple[int, int]], list[list[Span]]]:
        """The pool of each rank with the rank's first position there, and the spans of each pool."""
        order, nodes = self.order, self.order.rank_nodes or ()
        storing = {rank for ranks in order.local_ranks for rank in ranks}
        numbers: dict[object, int] = {}
        places, room = [], [0] * order.world_size
        for rank in range(order.world_size):
            name = rank if order.sticky else short_name(nodes[rank]) if rank in storing else None
            pool = numbers.setdefault(name, len(numbers))
            places.append((pool, room[pool]))
            room[pool] += self._count(rank)
        shards = order.permutation(len(order.shard_sizes or ()), 10, self.split_epoch).tolist()
        local = [list(dict.fromkeys(places[rank][0] for rank in order.local_ranks[each])) for each in shards]
        return places, deal([(order.starts[each], order.starts[each + 1]) for each in shards], local, room)

    def _count(self, rank: int) -> int:
        return len(range(rank, self.order.samples, self.order.world_size))

    def _windows(self, rank: int) -> _Parts:
        count = self.own_count(rank)
        return _Parts(count, -(-count // self._blocks.window))

    def _place(self, rank: int) -> tuple[_Pool, int]:
        order, (places, dealt) = self.order, self._division
        number, first = places[rank]
        if number not in self._pools:
            spans = [dealt[number][at] for at in order.permutation(len(dealt[number]), 11, self.epoch, number)]
            window, key = self._windows(0).span(0)[1], key_of(order.seed, 12, self.epoch, number)
            self._pools[number] = _Pool(spans, self._blocks, window, key)
        return self._pools[number], first

    def own_samples(self, rank: int, positions: Any) -> Any:
        (pool, first), key = self._place(rank), key_of(self.order.seed, 13, self.epoch, rank)
        return pool.samples(first + self._windows(rank).shuffle_each(positions, key))

    def windows_at(self, rank: int, position: int) -> list[Window]:
        if position >= self.own_count(rank):
            return []
        (pool, first), windows = self._place(rank), self._windows(rank)
        number = int(windows.number_at(position))
        spans = [windows.span(number)]
        if 2 * position >= sum(spans[0]) and number + 1 < windows.parts:
            spans.append(windows.span(number + 1))
        return [
            Window(0, (self.epoch, rank, start), functools.partial(pool.spans, first + start, first + end))
            for start, end in spans
        ]
