"""Datasets that are made of other datasets: their shards, their identities, and the mix by weight."""

from __future__ import annotations

import bisect
import hashlib
import itertools
import math
import operator
import sys
from collections.abc import Callable, Iterable, Sequence
from fractions import Fraction
from typing import Any, NamedTuple

import numpy

from ._keyed import key_of
from ._subsets import sorted_rows

READ_METHODS = ("__getitem__", "__getitems__")
_REPEATED_SHARDS_MAX = 100_000  # of one source; a source that repeats more often is dealt without locality
_ALL_SAMPLES = 1 << 62  # From this index on, a mix has every sample of its datasets, laid end to end.


class Shards(NamedTuple):
    sizes: list[int]
    nodes: Callable[[], list[list[str]]]  # sends requests, so only one rank calls it


def _one_shard(samples: int) -> Shards:
    return Shards([samples], lambda: [[]])


def joined(parts: Sequence[Shards]) -> Shards:
    sizes = [size for part in parts for size in part.sizes]
    return Shards(sizes, lambda: [nodes for part in parts for nodes in part.nodes()])


def _is_torch(dataset: Any, name: str) -> bool:
    """Tells whether the dataset is PyTorch's class `name`, or a subclass that reads the same samples."""
    kind = getattr(sys.modules.get("torch.utils.data"), name, None)
    return kind is not None and isinstance(dataset, kind) and _reads_like(dataset, kind)


def _reads_like(dataset: Any, kind: type) -> bool:
    return all(getattr(type(dataset), each, None) is getattr(kind, each, None) for each in READ_METHODS)


def _wrapped(dataset: Any) -> list[Any]:
    if _is_torch(dataset, "Subset"):
        return [dataset.dataset]
    return list(dataset.datasets) if _is_torch(dataset, "ConcatDataset") else []


def _has_mix(dataset: Any) -> bool:
    return isinstance(dataset, MixedDataset) or any(map(_has_mix, _wrapped(dataset)))


def is_keyed(dataset: Any) -> bool:
    """The keyed shuffle deals ranges of samples. In a wrapped mix, a range would have samples of only one source."""
    if parts := _wrapped(dataset):
        return any(map(is_keyed, parts)) and not _has_mix(dataset)
    return bool(getattr(dataset, "keyed_shuffle", False))


def own_shards(dataset: Any) -> Shards | None:
    """A subclass with another length does not have the shards of its base class."""
    sizes = getattr(dataset, "shard_sizes", None)
    if sizes is None or not hasattr(dataset, "shard_nodes") or sum(sizes) != len(dataset):
        return None
    return Shards([int(size) for size in sizes], dataset.shard_nodes)


def _with_shards(dataset: Any) -> Any:
    is_of_row_groups = _is_torch(dataset, "Subset") and getattr(dataset.dataset, "whole_shards", False)
    return sorted_rows(dataset) or dataset if is_of_row_groups and own_shards(dataset.dataset) else dataset


def is_whole_mix(dataset: Any) -> bool:
    return isinstance(dataset, MixedDataset) and sum(dataset.counts) == len(dataset)


def leaves_of(dataset: Any, first: int = 0) -> list[tuple[int, Any]]:
    """Returns the datasets of a concatenation, each with the index of its first sample."""
    if not _is_torch(dataset, "ConcatDataset"):
        return [(first, _with_shards(dataset))]
    parts = zip(dataset.datasets, [0, *dataset.cumulative_sizes])
    return [leaf for part, start in parts for leaf in leaves_of(part, first + start)]


def sources_of(dataset: Any) -> list[Shards]:
    """Returns the shards of each dataset that the keyed shuffle must take from in proportion."""
    if is_whole_mix(dataset):
        return [_repeated(source, count) for source, count in zip(dataset.datasets, dataset.counts)]
    if _is_torch(dataset, "ConcatDataset"):
        return [joined([source for part in dataset.datasets for source in sources_of(part)])]
    return [own_shards(_with_shards(dataset)) or _one_shard(len(dataset))]


def _repeated(dataset: Any, count: int) -> Shards:
    """The shards of `count` samples that a mix takes from a dataset: whole passes, then a part of each shard."""
    if not count:
        return _one_shard(0)
    shards, (passes, rest) = joined(sources_of(dataset)), divmod(count, len(dataset))
    if passes > 1 and passes * len(shards.sizes) > _REPEATED_SHARDS_MAX:
        return _one_shard(count)
    ends = [0, *(-(-end * rest // len(dataset)) for end in itertools.accumulate(shards.sizes))]
    partial = [end - start for start, end in zip(ends, ends[1:])] if rest else []
    return Shards(shards.sizes * passes + partial, lambda: shards.nodes() * (passes + bool(rest)))


def _digest(*parts: Any) -> str:
    return hashlib.sha256(repr(parts).encode()).hexdigest()


def identity_of(dataset: Any) -> str | None:
    """Returns None for a dataset that has no identity."""
    if _is_torch(dataset, "Subset"):
        indices = hashlib.sha256()
        for at in range(0, len(dataset.indices), 1 << 20):
            indices.update(numpy.asarray(dataset.indices[at : at + (1 << 20)], dtype="<i8").tobytes())
        return _digest("subset", identity_of(dataset.dataset), indices.hexdigest())
    if _is_torch(dataset, "ConcatDataset"):
        return _digest("concat", [(identity_of(part), len(part)) for part in dataset.datasets])
    identity = getattr(dataset, "identity", None)
    return identity if isinstance(identity, str) else None


def is_composite(dataset: Any) -> bool:
    """Whether each sample is a sample of another dataset, unchanged."""
    if isinstance(dataset, MixedDataset):
        return _reads_like(dataset, MixedDataset)
    return _is_torch(dataset, "Subset") or _is_torch(dataset, "ConcatDataset")


def locate(dataset: Any, index: Any) -> tuple[Any, Any]:
    """Returns the innermost dataset that has a sample, and the sample's index there."""
    while is_composite(dataset):
        if isinstance(dataset, MixedDataset):
            dataset, index = dataset.locate(index)
        elif _is_torch(dataset, "Subset"):
            dataset, index = dataset.dataset, dataset.indices[index]
        else:
            index, ends = range(len(dataset))[index], dataset.cumulative_sizes
            number = bisect.bisect_right(ends, index)
            dataset, index = dataset.datasets[number], index - (ends[number - 1] if number else 0)
    return dataset, index


def read_grouped(places: Sequence[tuple[Any, Any]], read: Callable[[Any, list[Any]], list[Any]]) -> list[Any]:
    """Calls read(dataset, indices) once for each dataset, and returns the results in the order of `places`."""
    groups: dict[int, list[int]] = {}
    for slot, (dataset, _) in enumerate(places):
        groups.setdefault(id(dataset), []).append(slot)
    results: list[Any] = [None] * len(places)
    for slots in groups.values():
        found = read(places[slots[0]][0], [places[slot][1] for slot in slots])
        if len(found) != len(slots):
            raise ValueError(f"{type(places[slots[0]][0]).__name__} gave {len(found)} samples for {len(slots)} indices")
        for slot, result in zip(slots, found):
            results[slot] = result
    return results


def read_samples(dataset: Any, indices: list[Any]) -> Any:
    """Reads as PyTorch's loader does."""
    if callable(getattr(dataset, "__getitems__", None)):
        return dataset.__getitems__(indices)
    return [dataset[index] for index in indices]


def divide(weights: Sequence[float], samples: int) -> list[int]:
    """Divides the samples by the largest remainders, in exact arithmetic."""
    total = sum(map(Fraction, weights))
    exact = [Fraction(weight) * samples / total for weight in weights]
    counts = [math.floor(each) for each in exact]
    for number in sorted(range(len(exact)), key=lambda each: counts[each] - exact[each])[: samples - sum(counts)]:
        counts[number] += 1
    return counts


def first_indices(counts: Sequence[int], lengths: Sequence[int]) -> list[int]:
    """Returns for each dataset of a mix the index from which the mix has all its samples in a row."""
    shares, wholes = itertools.accumulate([0, *counts]), itertools.accumulate([_ALL_SAMPLES, *lengths])
    return [share if count >= length else whole for count, length, share, whole in zip(counts, lengths, shares, wholes)]


class MixedDataset:
    """Has `samples` samples, by default as many as the datasets together. Each dataset's share follows its weight.

    `counts` has the shares. The Sampler keeps the proportions on each rank, and reads each dataset through before it
    repeats it, also across epochs. For a dataset that is larger than its share, it uses indices from 2**62 on. The
    indices below len() have a fixed choice from all over such a dataset, which depends on `seed`.
    """

    keyed_shuffle = True

    def __init__(
        self, datasets: Iterable[Any], weights: Iterable[float], *, samples: int | None = None, seed: int = 0
    ) -> None:
        self.datasets, self.weights, self.seed = list(datasets), [float(each) for each in weights], operator.index(seed)
        if len(self.weights) != len(self.datasets):
            raise ValueError(f"give one weight for each of the {len(self.datasets)} datasets, not {len(self.weights)}")
        if not all(0 <= weight < math.inf for weight in self.weights) or not any(self.weights):
            raise ValueError(f"the weights must be finite, at least 0, and not all 0; got {self.weights}")
        if any(map(_has_mix, self.datasets)):
            raise ValueError("a mix cannot contain a mix; list all datasets in one, and multiply their weights")
        self._lengths = [len(dataset) for dataset in self.datasets]
        for number, (length, weight) in enumerate(zip(self._lengths, self.weights)):
            if weight and not length:
                raise ValueError(f"dataset {number} of the mix is empty; remove it, or give it the weight 0")
        if samples is None:
            samples = sum(length for length, weight in zip(self._lengths, self.weights) if weight)
        if not 1 <= samples < 1 << 62 or samples != int(samples):
            raise ValueError(f"samples must be a whole number from 1 to 2**62, not {samples}")
        self.counts = divide(self.weights, int(samples))
        self._starts = [0, *itertools.accumulate(self.counts)]
        self._whole_starts = [*itertools.accumulate([_ALL_SAMPLES, *self._lengths])]

    @property
    def identity(self) -> str:
        return _digest("mix", [identity_of(each) for each in self.datasets], self._lengths, self.counts, self.seed)

    def __len__(self) -> int:
        return self._starts[-1]

    def locate(self, index: int) -> tuple[Any, int]:
        """Returns the dataset that a sample comes from, and the sample's index there."""
        if _ALL_SAMPLES <= (index := operator.index(index)) < self._whole_starts[-1]:
            number = bisect.bisect_right(self._whole_starts, index) - 1
            return self.datasets[number], index - self._whole_starts[number]
        index = range(self._starts[-1])[index]
        number = bisect.bisect_right(self._starts, index) - 1
        length = self._lengths[number]
        passes, rest = divmod(self.counts[number], length)
        done, position = divmod(index - self._starts[number], length)
        if done == passes:  # the partial pass takes one sample from each of `rest` equal ranges
            start, end = position * length // rest, (position + 1) * length // rest
            position = start + key_of(self.seed, number, position) % (end - start)
        return self.datasets[number], position

    def __getitem__(self, index: int) -> Any:
        dataset, position = self.locate(index)
        return dataset[position]

    def __getitems__(self, indices: Sequence[int]) -> list[Any]:
        kind = type(self)
        if kind.__getitem__ is not MixedDataset.__getitem__ and kind.__getitems__ is MixedDataset.__getitems__:
            return [self[index] for index in indices]
        return read_grouped([self.locate(index) for index in indices], read_samples)
