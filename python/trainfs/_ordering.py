"""Which samples a rank reads in an epoch, and in which order. Pure.

It uses NumPy's RandomState, whose numbers stay the same in every version, so that a checkpoint can resume anywhere.
"""

from __future__ import annotations

import dataclasses
import itertools
from collections.abc import Sequence
from typing import Any

import numpy

Span = tuple[int, int]  # the first sample, and the one after the last


def short_name(node: str) -> str:
    """A host name matches with and without its domain. An address stays whole."""
    return node if node.replace(".", "").isdigit() else node.partition(".")[0].lower()


@dataclasses.dataclass(frozen=True)
class Order:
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

    @property
    def per_rank(self) -> int:
        return self.samples // self.world_size if self.drop_last else -(-self.samples // self.world_size)

    def indices(self, rank: int, epoch: int) -> Any:
        """Returns an array of exactly `per_rank` samples."""
        split_epoch = 0 if self.sticky else epoch
        if self.shard_sizes is None:
            own = self._permutation(self.samples, 0, split_epoch)[rank :: self.world_size][: self.per_rank]
            windows = [own]
        else:
            spans = self.spans(split_epoch)[rank]
            spans = [spans[at] for at in self._permutation(len(spans), 1, epoch, rank)]
            groups = (spans[at : at + self.window] for at in range(0, len(spans), self.window))
            windows = [numpy.concatenate([numpy.arange(*span) for span in group]) for group in groups]
        shuffled = [each[self._permutation(len(each), 2, epoch, rank, at)] for at, each in enumerate(windows)]
        # A rank that is short of samples repeats its first ones.
        order = numpy.concatenate([numpy.zeros(0, dtype=numpy.int64), *shuffled])
        return numpy.resize(order if len(order) else numpy.array([rank % max(self.samples, 1)]), self.per_rank)

    def spans(self, epoch: int) -> list[list[Span]]:
        """Deals the shards to the ranks: first to ranks on a node that has the shard, then to those with room left."""
        assert self.shard_sizes is not None
        starts = [0, *itertools.accumulate(self.shard_sizes)]
        room = [self.per_rank] * self.world_size
        dealt: list[list[Span]] = [[] for _ in room]

        def give(rank: int, span: Span) -> Span:
            end = min(span[1], span[0] + room[rank])
            dealt[rank].append((span[0], end))
            room[rank] -= end - span[0]
            return end, span[1]

        local, remote = self._local_ranks(), []
        # Shards with few choices come first.
        for shard in sorted(self._permutation(len(local), 0, epoch), key=lambda each: len(local[each])):
            span = (starts[shard], starts[shard + 1])
            while span[0] < span[1] and local[shard] and room[best := max(local[shard], key=room.__getitem__)]:
                span = give(best, span)
            remote.append(span)
        waiting = [rank for rank in reversed(range(self.world_size)) if room[rank]]
        for span in remote:
            while span[0] < span[1] and waiting:
                span = give(waiting[-1], span)
                if not room[waiting[-1]]:
                    waiting.pop()
        return dealt if self.shuffle else [sorted(spans) for spans in dealt]

    def _local_ranks(self) -> list[list[int]]:
        assert self.shard_sizes is not None
        ranks: dict[str, list[int]] = {}
        for rank, node in enumerate(self.rank_nodes or ()):
            ranks.setdefault(short_name(node), []).append(rank)
        homes = self.shard_nodes or [()] * len(self.shard_sizes)
        return [[rank for node in nodes for rank in ranks.get(short_name(node), ())] for nodes in homes]

    def _permutation(self, count: int, *purpose: int) -> Any:
        if not self.shuffle:
            return numpy.arange(count)
        words = [word for each in (self.seed, *purpose) for word in divmod(each % (1 << 64), 1 << 32)]
        return numpy.random.RandomState(words).permutation(count)
