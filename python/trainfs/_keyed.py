"""The keyed shuffle, which computes the sample at a position without an array of all samples. Pure.

Its memory grows with the number of shards and ranks. Saved states depend on these orders, so they must never change.
"""

from __future__ import annotations

import functools
import hashlib
import itertools
from collections.abc import Callable, Iterator
from typing import Any

import numpy

from ._ordering import Plan, Span

_ROUNDS = 8
_TABLE_MAX = 1024  # shorter ranges are shuffled as arrays, because a narrow Feistel network favours some orders


def key_of(*numbers: int) -> int:
    """Returns 64 bits that depend on all the numbers."""
    text = ",".join(str(int(number)) for number in numbers)
    return int.from_bytes(hashlib.blake2b(text.encode(), digest_size=8).digest(), "little")


def _scramble(words: Any) -> Any:
    """The output function of SplitMix64, which is a bijection."""
    words = (words ^ (words >> numpy.uint64(30))) * numpy.uint64(0xBF58476D1CE4E5B9)
    words = (words ^ (words >> numpy.uint64(27))) * numpy.uint64(0x94D049BB133111EB)
    return words ^ (words >> numpy.uint64(31))


def _round_functions(key: int, bits: int, has_tables: bool) -> list[Callable[[Any], Any]]:
    def function(addend: Any, halves: Any) -> Any:
        return _scramble(halves.view(numpy.uint64) + addend).view(numpy.int64) & ((1 << bits) - 1)

    rounds = [functools.partial(function, numpy.uint64(key_of(key, each))) for each in range(_ROUNDS)]
    return [each(numpy.arange(1 << bits, dtype=numpy.int64)).take if has_tables else each for each in rounds]


def permute(positions: Any, count: int, key: int) -> Any:
    """A bijection of range(count): a Feistel network, which is applied again to results that are out of range."""
    if count <= _TABLE_MAX:
        return numpy.argsort(_scramble(numpy.arange(count, dtype=numpy.uint64) + numpy.uint64(key)))[positions]
    bits = ((count - 1).bit_length() + 1) // 2
    rounds = _round_functions(key, bits, has_tables=1 << bits <= len(positions))
    values, pending = positions.astype(numpy.int64), numpy.arange(len(positions))
    while len(pending):
        left, right = values[pending] >> bits, values[pending] & ((1 << bits) - 1)
        for function in rounds:
            left, right = right, left ^ function(right)
        values[pending] = results = (left << bits) | right
        pending = pending[results.view(numpy.uint64) >= numpy.uint64(count)]
    return values


def pieces(starts: Any, positions: Any) -> Iterator[tuple[int, Any]]:
    """Yields the number of each piece that has some of the positions, and a mask of those positions."""
    numbers = numpy.searchsorted(starts, positions, side="right") - 1
    for number in numpy.unique(numbers).tolist():
        yield number, numbers == number


def _phase(plan: Plan, rank: int, source: int, total: int) -> int:
    """Each rank has its own, so that a rare source does not come up on all ranks in the same step."""
    return key_of(plan.order.seed, 6, plan.epoch, rank, source) % total


def interleave(plan: Plan, rank: int, counts: list[int], positions: Any) -> Iterator[tuple[int, Any, Any]]:
    """Yields each source with its slots in `positions`, and how many of its samples come before each.

    A source takes evenly spaced positions, and the next ones divide the rest.
    """
    slots, total = numpy.arange(len(positions)), sum(counts)
    for source, count in enumerate(counts):
        if not len(slots):
            break
        scaled = positions.astype(object if total >> 31 else numpy.int64) * count + _phase(plan, rank, source, total)
        before, is_taken = (scaled // total).astype(numpy.int64), scaled % total + count >= total
        yield source, slots[is_taken], before[is_taken]
        slots, positions, total = slots[~is_taken], (positions - before)[~is_taken], total - count


def taken_before(plan: Plan, rank: int, counts: list[int], position: int) -> list[int]:
    """Returns how many of the positions before this one interleave() gives to each source."""
    taken, total = [], sum(counts)
    for source, count in enumerate(counts):
        taken.append((position * count + _phase(plan, rank, source, total)) // total if count else 0)
        position, total = position - taken[-1], total - count
    return taken


class _Share:
    """The spans that one rank has of one source, laid end to end."""

    def __init__(self, spans: list[Span], window: int, key: int | None) -> None:
        self._firsts = numpy.array([start for start, _ in spans], dtype=numpy.int64)
        self._starts = numpy.cumsum([0, *(end - start for start, end in spans)], dtype=numpy.int64)
        self.count = int(self._starts[-1])
        self._windows, self._key = [*self._starts[:-1:window].tolist(), self.count], key

    def samples(self, positions: Any) -> Any:
        if self._key is not None:
            shuffled = numpy.empty_like(positions)
            for number, inside in pieces(self._windows, positions):
                start, end = self._windows[number : number + 2]
                shuffled[inside] = start + permute(positions[inside] - start, end - start, key_of(self._key, number))
            positions = shuffled
        spans = numpy.searchsorted(self._starts, positions, side="right") - 1
        return self._firsts[spans] + positions - self._starts[spans]


class KeyedPlan(Plan):
    """Each rank gets an equal share of each source, and takes from its shares in proportion to their sizes."""

    _last: tuple[int, list[_Share]] | None = None

    @functools.cached_property
    def _sources(self) -> list[tuple[range, range]]:
        """The shards and the samples of each source."""
        starts = [0, *itertools.accumulate(self.order.shard_sizes or ())]
        bounds = [0, *itertools.accumulate(self.order.sources or ())]
        return [(range(first, end), range(starts[first], starts[end])) for first, end in zip(bounds, bounds[1:])]

    @functools.cached_property
    def _spans(self) -> list[list[list[Span]]]:
        """By source and rank."""
        order, ranks, spans = self.order, self.order.world_size, []
        for source, (shards, samples) in enumerate(self._sources):
            # The ranks take turns at the remainders, so that their totals differ by at most one.
            room = [len(samples[(rank - samples.start) % ranks :: ranks]) for rank in range(ranks)]
            shuffled = shards.start + order.permutation(len(shards), 3, self.split_epoch, source)
            spans.append(order.deal_shards(shuffled.tolist(), room))
        return spans

    def _shares(self, rank: int) -> list[_Share]:
        if self._last is None or self._last[0] != rank:
            order, shares = self.order, []
            for source, by_rank in enumerate(self._spans):
                spans = [by_rank[rank][at] for at in order.permutation(len(by_rank[rank]), 4, self.epoch, rank, source)]
                key = key_of(order.seed, 5, self.epoch, rank, source) if order.shuffle else None
                shares.append(_Share(spans, order.window, key))
            self._last = rank, shares
        return self._last[1]

    def own_samples(self, rank: int, positions: Any) -> Any:
        shares, samples = self._shares(rank), numpy.empty_like(positions)
        for source, slots, before in interleave(self, rank, [share.count for share in shares], positions):
            samples[slots] = self._rotated(source, shares[source].samples(before))
        return samples

    def _rotated(self, source: int, samples: Any) -> Any:
        """Without this, the ranks would get the same ranges of a single shard in every epoch."""
        shards, whole = self._sources[source]
        if len(shards) != 1 or not whole or not self.order.shuffle:
            return samples
        offset = key_of(self.order.seed, 7, self.split_epoch, source) % len(whole)
        return whole.start + (samples - whole.start + offset) % len(whole)
