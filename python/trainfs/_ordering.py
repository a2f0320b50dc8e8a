"""Which samples a rank reads in an epoch, and in which order. Pure.

It uses NumPy's RandomState, whose numbers stay the same in every version, so that a checkpoint can resume anywhere.
Saved states depend on these orders, so they must never change.
"""

from __future__ import annotations

import dataclasses
import functools
import itertools
from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple

import numpy

Span = tuple[int, int]  # the first sample, and the one after the last


class Blocks(NamedTuple):
    """The sizes of the default order."""

    window: int  # the most samples that a rank shuffles at once; 0: those of all ranks
    per_window: int  # 0: each shard is one block
    shards: int  # the least number of shards whose blocks are shuffled together


FULL_SHUFFLE = Blocks(0, 0, 0)


class Window(NamedTuple):
    source: int  # the number of the dataset in a mix
    name: tuple[int, ...]
    spans: Callable[[], Iterable[Span]]


def short_name(node: str) -> str:
    """A host name matches with and without its domain. An address stays whole."""
    return node if node.replace(".", "").isdigit() else node.partition(".")[0].lower()


def deal(spans: Sequence[Span], local: Sequence[Sequence[int]], room: list[int]) -> list[list[Span]]:
    """Deals the spans to the ranks: first to each span's `local` ranks, then to those with `room` left."""
    dealt: list[list[Span]] = [[] for _ in room]

    def give(rank: int, span: Span) -> Span:
        end = min(span[1], span[0] + room[rank])
        dealt[rank].append((span[0], end))
        room[rank] -= end - span[0]
        return end, span[1]

    remote = []
    # Spans with few choices come first.
    for span, ranks in sorted(zip(spans, local), key=lambda each: len(each[1])):
        while span[0] < span[1] and ranks and room[best := max(ranks, key=room.__getitem__)]:
            span = give(best, span)
        remote.append(span)
    waiting = [rank for rank in reversed(range(len(room))) if room[rank]]
    for span in remote:
        while span[0] < span[1] and waiting:
            span = give(waiting[-1], span)
            if not room[waiting[-1]]:
                waiting.pop()
    return dealt


@dataclasses.dataclass(frozen=True)
class Order:
    """All that determines the order of an epoch. A saved state has these fields."""

    samples: int
    world_size: int
    seed: int
    shuffle: bool
    drop_last: bool
    window: int
    sticky: bool
    shard_sizes: Sequence[int] | None = None  # None: plain files
    shard_nodes: Sequence[Sequence[str]] | None = None
    rank_nodes: Sequence[str] | None = None
    sources: Sequence[int] | None = None  # the number of shards of each dataset in a mix; None: no keyed shuffle
    blocks: Blocks | None = None  # None: the windows have `window` whole shards

    def without_places(self, world_size: int) -> Order:
        return dataclasses.replace(self, world_size=world_size, shard_nodes=None, rank_nodes=None)

    @property
    def per_rank(self) -> int:
        return self.samples // self.world_size if self.drop_last else -(-self.samples // self.world_size)

    def indices(self, rank: int, epoch: int) -> Any:
        """Returns an array of exactly `per_rank` samples."""
        return ArrayPlan(self, epoch).take(rank, numpy.arange(self.per_rank))

    def deal_shards(self, shards: Sequence[int], room: list[int]) -> list[list[Span]]:
        starts, local = self.starts, self.local_ranks
        dealt = deal([(starts[each], starts[each + 1]) for each in shards], [local[each] for each in shards], room)
        return dealt if self.shuffle else [sorted(spans) for spans in dealt]

    @functools.cached_property
    def starts(self) -> list[int]:
        return [0, *itertools.accumulate(self.shard_sizes or ())]

    @functools.cached_property
    def local_ranks(self) -> list[list[int]]:
        ranks: dict[str, list[int]] = {}
        for rank, node in enumerate(self.rank_nodes or ()):
            ranks.setdefault(short_name(node), []).append(rank)
        homes = [tuple(nodes) for nodes in self.shard_nodes or [()] * len(self.shard_sizes or ())]
        local = {nodes: [rank for node in nodes for rank in ranks.get(short_name(node), ())] for nodes in set(homes)}
        return [local[nodes] for nodes in homes]

    def permutation(self, count: int, *purpose: int) -> Any:
        if not self.shuffle:
            return numpy.arange(count)
        words = [word for each in (self.seed, *purpose) for word in divmod(each % (1 << 64), 1 << 32)]
        return numpy.random.RandomState(words).permutation(count)


class Plan:
    """The order of one epoch, with access by rank and position. A rank has its own samples first, then padding."""

    def __init__(self, order: Order, epoch: int) -> None:
        self.order, self.epoch = order, epoch
        self.split_epoch = 0 if order.sticky else epoch

    def own_count(self, rank: int) -> int:
        """Returns how many of the rank's samples are not padding."""
        return min(len(range(rank, self.order.samples, self.order.world_size)), self.order.per_rank)

    def own_samples(self, rank: int, positions: Any) -> Any:
        raise NotImplementedError

    def windows_at(self, rank: int, position: int) -> list[Window]:
        """Returns the windows that are in use at a position, and the next ones from their middle on."""
        return []

    def take(self, rank: int, positions: Any) -> Any:
        """A rank that is short of samples repeats its first ones."""
        if count := self.own_count(rank):
            return self.own_samples(rank, positions % count)
        return numpy.full(len(positions), rank % max(self.order.samples, 1))


class ArrayPlan(Plan):
    """Shuffles arrays of samples. It keeps the array of one rank, and for plain files also that of all samples."""

    _last: tuple[int, Any] = (-1, None)

    @functools.cached_property
    def _spans(self) -> list[list[Span]]:
        shards = self.order.permutation(len(self.order.shard_sizes or ()), 0, self.split_epoch).tolist()
        return self.order.deal_shards(shards, [self.order.per_rank] * self.order.world_size)

    @functools.cached_property
    def _files(self) -> Any:
        return self.order.permutation(self.order.samples, 0, self.split_epoch)

    def own_count(self, rank: int) -> int:
        if self.order.shard_sizes is None:
            return super().own_count(rank)
        return sum(end - start for start, end in self._spans[rank])

    def own_samples(self, rank: int, positions: Any) -> Any:
        if self._last[0] != rank:
            self._last = rank, self._shuffled(rank)
        return self._last[1][positions]

    def _shuffled(self, rank: int) -> Any:
        order, epoch = self.order, self.epoch
        if order.shard_sizes is None:
            windows = [self._files[rank :: order.world_size][: order.per_rank]]
        else:
            spans = [self._spans[rank][at] for at in order.permutation(len(self._spans[rank]), 1, epoch, rank)]
            groups = (spans[at : at + order.window] for at in range(0, len(spans), order.window))
            windows = [numpy.concatenate([numpy.arange(*span) for span in group]) for group in groups]
        shuffled = [each[order.permutation(len(each), 2, epoch, rank, at)] for at, each in enumerate(windows)]
        return numpy.concatenate(shuffled)
