"""Chooses the kind of order for a dataset, and fills in its shards and windows."""

from __future__ import annotations

import dataclasses
import itertools
import math
import warnings
from collections.abc import Callable, Sequence
from typing import Any, Optional

from ._dataset import SHARD_BYTES
from ._keyed import key_of
from ._mix_schedule import MixOrder
from ._mixing import (
    Shards,
    identity_of,
    is_composite,
    is_keyed,
    is_whole_mix,
    joined,
    leaves_of,
    own_shards,
    sources_of,
)
from ._ordering import FULL_SHUFFLE, Blocks, Order

WINDOW_BYTES = 1 << 30
_BLOCKS = 1024  # in a window; batches of 256 then have at least 88% of the classes that a uniform shuffle gives them
_SHARE_MIN = 1 / 8  # of the window and its blocks, for a dataset with a small weight in a mix
_ROW_GROUPS_MIN = 32  # in a window, without a warning
_SPLIT_ROW_GROUPS_BYTES_MAX = 64 << 20  # each rank can afford to decode all of such a dataset

Homes = Optional[Sequence[Sequence[str]]]
FindPlaces = Callable[[Callable[[], list[list[str]]]], tuple[Homes, Optional[Sequence[str]]]]


def datasets_of(dataset: Any) -> list[Any]:
    return list(dataset.datasets) if is_whole_mix(dataset) else [dataset]


def shard_order(dataset: Any, settings: Order, keyed: bool, find_places: FindPlaces) -> Order:
    """Shuffles within `settings.window` whole shards, or all samples if there are no shards."""
    parts = sources_of(dataset) if keyed else [shards] if (shards := own_shards(dataset)) else []
    if not parts:
        return settings
    (sizes, shard_nodes), sources = joined(parts), [len(part.sizes) for part in parts] if keyed else None
    homes, nodes = find_places(shard_nodes)
    return dataclasses.replace(settings, shard_sizes=sizes, shard_nodes=homes, rank_nodes=nodes, sources=sources)


def suits(dataset: Any) -> bool:
    """Whether block_order() is safe. A subclass of a mix could misread the indices beyond its length."""
    is_subclass = is_whole_mix(dataset) and not is_composite(dataset)
    if not is_subclass or not any(0 < count < len(each) for count, each in zip(dataset.counts, dataset.datasets)):
        return True
    warnings.warn(
        f"{type(dataset).__name__} reads samples in its own way, so each epoch has the same choice of them; if it uses "
        "an index only through locate() or super(), pass Sampler(window_bytes=2**30) to read each dataset through",
        stacklevel=3,
    )
    return False


def block_order(dataset: Any, settings: Order, window_bytes: float, find_places: FindPlaces) -> Order:
    if not is_whole_mix(dataset):
        order = shard_order(dataset, settings, is_keyed(dataset), find_places)
        return order if order.shard_sizes is None else dataclasses.replace(order, blocks=_blocks(dataset, window_bytes))
    shards: list[Shards] = [joined(sources_of(each)) for each in dataset.datasets]
    homes, nodes = find_places(joined(shards).nodes)
    bounds = [0, *itertools.accumulate(len(each.sizes) for each in shards)]
    parts = [
        dataclasses.replace(
            settings,
            samples=len(source),
            seed=key_of(settings.seed, dataset.seed, number),
            drop_last=False,
            shard_sizes=shards[number].sizes,
            shard_nodes=None if homes is None else homes[bounds[number] : bounds[number + 1]],
            rank_nodes=nodes,
            blocks=_blocks(source, window_bytes, max(dataset.counts[number] / len(dataset), _SHARE_MIN)),
        )
        for number, source in enumerate(dataset.datasets)
    ]
    fields = {**vars(settings), "rank_nodes": nodes, "sources": []}
    return MixOrder(**fields, parts=parts, counts=dataset.counts, identities=[*map(identity_of, dataset.datasets)])


def bytes_of(dataset: Any) -> int:
    """A dataset that does not know its size is taken to have shards of the usual size."""
    sizes = (
        getattr(leaf, "total_bytes", None) or SHARD_BYTES * len(getattr(leaf, "shard_sizes", None) or [0])
        for _, leaf in leaves_of(dataset)
    )
    return int(sum(sizes))


def _blocks(dataset: Any, window_bytes: float, share: float = 1) -> Blocks:
    leaves = [leaf for _, leaf in leaves_of(dataset) if own_shards(leaf)]
    if not leaves or window_bytes == math.inf:
        return FULL_SHUFFLE
    size, count = bytes_of(dataset), int(_BLOCKS * share)
    shards = min(getattr(leaf, "shards_at_once", None) or count // 2 for leaf in leaves)
    is_large = size > min(_SPLIT_ROW_GROUPS_BYTES_MAX, window_bytes * share)
    if is_large and any(getattr(leaf, "whole_shards", False) for leaf in leaves):
        count, groups = 0, sum(sum(map(bool, leaf.shard_sizes)) for leaf in leaves) * window_bytes * share / size
        if size > window_bytes * share and groups < _ROW_GROUPS_MIN * share:
            warnings.warn(
                f"a window has only about {math.ceil(groups)} row groups, so sorted rows mix poorly; unless they are "
                "shuffled already, raise Sampler(window_bytes=...), choose fewer columns, or write smaller row groups",
                stacklevel=4,
            )
    return Blocks(max(min(int(window_bytes * share), size) * len(dataset) // size, 1), count, shards)
