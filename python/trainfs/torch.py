"""A sampler and a data loader for PyTorch. See docs/users/datasets.md.

loader = DataLoader(ShardDataset("trainfs://mds1/trainfs/coco", transform=decode), batch_size=256, num_workers=4)
for epoch in range(10):
    loader.set_epoch(epoch)
    for batch in loader: ...
"""

from __future__ import annotations

import dataclasses
import itertools
import os
import socket
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import torch.distributed
import torch.utils.data

from ._ordering import Order
from ._prefetch import Prefetcher, Task
from .datasets import FileDataset, ShardDataset

__all__ = ["DataLoader", "FileDataset", "Sampler", "ShardDataset"]

_STATE_VERSION = 1
_PLACES = ("shard_nodes", "rank_nodes")


def _is_distributed() -> bool:
    return bool(torch.distributed.is_available() and torch.distributed.is_initialized())


def _gather_places(dataset: ShardDataset) -> tuple[list[list[str]], list[str]]:
    """Only rank 0 looks the shards up, because ranks that each did could get different answers."""
    nodes = [""] * torch.distributed.get_world_size()
    torch.distributed.all_gather_object(nodes, socket.gethostname())
    homes = [dataset.shard_nodes() if torch.distributed.get_rank() == 0 else []]
    torch.distributed.broadcast_object_list(homes, src=0)
    return homes[0], nodes


class Sampler(torch.utils.data.Sampler):  # type: ignore[misc]
    """Gives each rank the same number of samples, in an order that depends only on the seed and the epoch.

    Without `rank` and `world_size`, they come from torch.distributed, and all ranks must then create the sampler
    together. A rank gets whole shards, those of its own node first, and shuffles within `window` shards at a time.
    `nodes` names the node of each rank if torch.distributed is not used. With `sticky`, a rank keeps its samples in
    every epoch, which suits a cache on its node. `drop_last` evens the ranks by dropping samples, not repeating them.
    """

    def __init__(
        self,
        dataset: FileDataset | ShardDataset,
        *,
        rank: int | None = None,
        world_size: int | None = None,
        nodes: Sequence[str] | None = None,
        shuffle: bool = True,
        seed: int = 0,
        drop_last: bool = False,
        window: int = 16,
        sticky: bool = False,
    ) -> None:
        is_collective = rank is None and world_size is None and _is_distributed()
        if is_collective:
            rank, world_size = torch.distributed.get_rank(), torch.distributed.get_world_size()
        elif rank is None and world_size is None:
            rank, world_size = 0, 1
        if rank is None or world_size is None or not 0 <= rank < world_size:
            raise ValueError(f"give both rank and world_size, with 0 <= rank < world_size; got {rank} and {world_size}")
        if nodes is not None and (isinstance(nodes, str) or len(nodes) != world_size):
            raise ValueError(f"nodes must name the node of each of the {world_size} ranks")
        if not 1 <= window <= 32:
            raise ValueError(f"window must be from 1 to 32 shards, not {window}")
        sizes = homes = None
        if isinstance(dataset, ShardDataset):
            sizes = dataset.shard_sizes
            if is_collective and world_size > 1:
                homes, found = _gather_places(dataset)
                nodes = nodes or found
            elif nodes is not None:
                homes = dataset.shard_nodes()
        places = (homes, None if nodes is None else list(nodes))
        self._own = Order(len(dataset), world_size, seed, shuffle, drop_last, window, sticky, sizes, *places)
        self._order = self._own  # of this epoch; a checkpoint may have other places
        self.rank, self.epoch = rank, 0
        self.start = 0  # the samples that the next pass skips

    def set_epoch(self, epoch: int) -> None:
        """The epoch of a loaded state keeps its position."""
        if epoch != self.epoch:
            self._order, self.epoch, self.start = self._own, epoch, 0

    def __len__(self) -> int:
        return self._order.per_rank - self.start

    def __iter__(self) -> Iterator[int]:
        yield from map(int, self.remaining())
        self.start = 0

    def remaining(self) -> Any:
        """Returns the indices of the next pass as an array."""
        return self._order.indices(self.rank, self.epoch)[self.start :]

    def state_dict(self, consumed: int = 0) -> dict[str, Any]:
        """`consumed` counts the samples of this rank in this epoch. The state is the same on every rank."""
        order = dict(vars(self._order))
        return {"version": _STATE_VERSION, "epoch": self.epoch, "consumed": consumed, "order": order}

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """In the middle of an epoch, the dataset, the number of ranks and the settings must be as they were."""
        if state.get("version") != _STATE_VERSION:
            raise ValueError(f"the sampler's state has version {state.get('version')}; use a newer trainfs package")
        saved, consumed = Order(**state["order"]), state["consumed"]
        self._order, self.epoch, self.start = self._own, state["epoch"], 0
        if consumed >= saved.per_rank:
            self.start = self._own.per_rank
        elif consumed:
            names = [field.name for field in dataclasses.fields(Order) if field.name not in _PLACES]
            if changed := [name for name in names if getattr(saved, name) != getattr(self._own, name)]:
                what = "dataset" if {"samples", "shard_sizes"} & set(changed) else ", ".join(changed)
                raise ValueError(f"cannot resume in mid-epoch with another {what}; begin the next epoch")
            self._order, self.start = saved, consumed


class _Tasks:
    """Runs in the main process. PyTorch deals the tasks to the workers in turn, so it knows what each will get."""

    def __init__(self, sampler: Sampler, batch_size: int, drop_last: bool, workers: int, prefetch: int) -> None:
        self._sampler, self._batch_size, self._drop_last = sampler, batch_size, drop_last
        self._workers, self._prefetch = max(workers, 1), prefetch
        self._runs = itertools.count()

    def __len__(self) -> int:
        return (len(self._sampler) + (0 if self._drop_last else self._batch_size - 1)) // self._batch_size

    def __iter__(self) -> Iterator[Task]:
        run, count, indices, size = next(self._runs), len(self), self._sampler.remaining(), self._batch_size
        for number in range(count):
            turns = range(self._prefetch + 1) if number < self._workers else (0, self._prefetch)
            wanted = [each for each in (number + turn * self._workers for turn in turns) if each < count]
            yield Task(run, number, {each: indices[each * size : (each + 1) * size].tolist() for each in wanted})


class _Batches:
    """Runs in each worker. It transforms on the worker's main thread, which keeps random numbers reproducible."""

    def __init__(self, dataset: FileDataset | ShardDataset, streams: int) -> None:
        self._dataset, self._streams = dataset, streams
        self._prefetcher: Prefetcher | None = None

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_prefetcher": None}

    def __getitem__(self, task: Task) -> list[Any]:
        if self._prefetcher is None or self._prefetcher.pid != os.getpid():
            self._prefetcher = Prefetcher(self._dataset.fetch, self._streams)
        return [self._dataset.transform(sample) for sample in self._prefetcher.take(task)]


class DataLoader(torch.utils.data.DataLoader):  # type: ignore[misc]
    """Each worker reads its next `prefetch` batches on `streams` threads. The batches do not depend on `num_workers`.

    `shuffle` and `seed` are for the default sampler. Further keywords go to PyTorch's DataLoader.
    """

    def __init__(
        self,
        dataset: FileDataset | ShardDataset,
        batch_size: int = 1,
        *,
        sampler: Sampler | None = None,
        shuffle: bool | None = None,
        seed: int | None = None,
        drop_last: bool = False,
        num_workers: int = 0,
        prefetch: int = 10,
        streams: int = 4,
        collate_fn: Callable[[list[Any]], Any] | None = None,
        **options: Any,
    ) -> None:
        if batch_size < 1 or prefetch < 0 or not 1 <= streams <= 64:
            raise ValueError("batch_size must be at least 1, prefetch at least 0, and streams from 1 to 64")
        if sampler is None:
            sampler = Sampler(dataset, shuffle=shuffle is None or shuffle, seed=seed or 0)
        elif shuffle or seed is not None:
            raise ValueError("with a sampler, give shuffle and seed to the sampler")
        self.epoch_sampler = sampler
        self._samples_per_batch = batch_size
        self._consumed: int | None = None  # in this epoch; None before its first pass
        super().__init__(
            _Batches(dataset, streams),
            batch_size=None,
            sampler=_Tasks(self.epoch_sampler, batch_size, drop_last, num_workers, prefetch),
            num_workers=num_workers,
            collate_fn=collate_fn or torch.utils.data.default_collate,
            **options,
        )

    def set_epoch(self, epoch: int) -> None:
        self.epoch_sampler.set_epoch(epoch)
        self._consumed = None

    def __iter__(self) -> Iterator[Any]:
        self._consumed = consumed = self.epoch_sampler.start
        end = consumed + len(self.epoch_sampler)
        for batch in super().__iter__():
            self._consumed = consumed = min(consumed + self._samples_per_batch, end)
            yield batch
        self._consumed, self.epoch_sampler.start = end, 0

    def state_dict(self) -> dict[str, Any]:
        """Counts the batches that the loader has returned, not those that it has prefetched."""
        return self.epoch_sampler.state_dict(self.epoch_sampler.start if self._consumed is None else self._consumed)

    def load_state_dict(self, state: dict[str, Any]) -> None:
        self.epoch_sampler.load_state_dict(state)
        self._consumed = None
