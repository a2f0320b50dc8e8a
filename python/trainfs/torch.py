"""A sampler and a data loader for PyTorch. See docs/users/datasets.md and docs/users/frameworks.md.

loader = DataLoader(ShardDataset("trainfs://mds1/trainfs/coco", transform=decode), batch_size=256, num_workers=4)
for epoch in range(10):
    loader.set_epoch(epoch)
    for batch in loader: ...
"""

from __future__ import annotations

import functools
import gc
import inspect
import itertools
from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch.utils.data

from ._mixing import MixedDataset
from ._prefetch import Batches, Tasks
from ._sampler import Pass, Sampler
from ._schedule import STATE_VERSION
from .datasets import FileDataset, JsonlDataset, ShardDataset, TarDataset, TokenDataset

__all__ = [
    "DataLoader",
    "FileDataset",
    "JsonlDataset",
    "MixedDataset",
    "Sampler",
    "ShardDataset",
    "TarDataset",
    "TokenDataset",
]

_BATCHING = ("dataset", "batch_size", "shuffle", "sampler", "batch_sampler", "drop_last")
_WORKER_OPTIONS = [name for name in inspect.signature(torch.utils.data.DataLoader).parameters if name not in _BATCHING]


def _start_worker(worker_init_fn: Callable[[int], None] | None, worker: int) -> None:
    """Makes get_worker_info().dataset the user's dataset."""
    gc.freeze()  # a full collection would write to every inherited object, and so copy the parent's memory
    info = torch.utils.data.get_worker_info()
    object.__setattr__(info, "dataset", info.dataset.dataset)
    if worker_init_fn is not None:
        worker_init_fn(worker)


def _batched(samples: Iterator[int], size: int, drop_last: bool) -> Iterator[list[int]]:
    while len(batch := list(itertools.islice(samples, size))) >= (size if drop_last else 1):
        yield batch


class DataLoader(torch.utils.data.DataLoader):  # type: ignore[misc]
    """Each worker reads its next `prefetch` batches on `streams` threads. The batches do not depend on `num_workers`.

    While the data is cached, a worker reads each batch when it is due, which is faster.

    `shuffle` and `seed` are for the default sampler. Further keywords go to PyTorch's DataLoader. The attributes are
    those of PyTorch's loader, because frameworks rebuild a loader from them; a second, inner loader does the work.
    """

    def __init__(
        self,
        dataset: Any,
        batch_size: int = 1,
        *,
        sampler: Iterable[Any] | None = None,
        batch_sampler: Iterable[Any] | None = None,
        shuffle: bool | None = None,
        seed: int | None = None,
        drop_last: bool = False,
        num_workers: int = 0,
        prefetch: int = 10,
        streams: int = 4,
        collate_fn: Callable[[list[Any]], Any] | None = None,
        **options: Any,
    ) -> None:
        if batch_size is None or isinstance(dataset, torch.utils.data.IterableDataset):
            raise TypeError("use torch.utils.data.DataLoader for an IterableDataset or for batch_size=None")
        if batch_size < 1 or prefetch < 0 or not 1 <= streams <= 64:
            raise ValueError("batch_size must be at least 1, prefetch at least 0, and streams from 1 to 64")
        if sampler is None and batch_sampler is None:
            sampler = Sampler(dataset, shuffle=shuffle is None or shuffle, seed=seed or 0)
        elif shuffle or (seed is not None and sampler is not None):  # Lightning adds a batch sampler to the arguments
            raise ValueError("with a sampler, give shuffle and seed to the sampler")
        super().__init__(
            dataset,
            batch_size,
            sampler=sampler,
            batch_sampler=batch_sampler,
            drop_last=drop_last,
            num_workers=num_workers,
            collate_fn=collate_fn,
            **options,
        )
        self.prefetch, self.streams = prefetch, streams
        self.epoch_sampler: Any = getattr(self.batch_sampler, "sampler", self.batch_sampler)
        self._tasks = Tasks()
        self._persistent: Any = None  # the inner loader, if it keeps its workers
        self._is_in_mid_epoch = False

    @property
    def _has_own_order(self) -> bool:
        """Whether the batches are consecutive samples of trainfs's Sampler."""
        is_plain = type(self.batch_sampler) is torch.utils.data.BatchSampler
        return is_plain and getattr(type(self.epoch_sampler), "__iter__", None) is Sampler.__iter__

    def set_epoch(self, epoch: int) -> None:
        for sampler in {id(each): each for each in (self.batch_sampler, self.epoch_sampler)}.values():
            if hasattr(sampler, "set_epoch"):
                sampler.set_epoch(epoch)
        self._is_in_mid_epoch = False
        if self._has_own_order:
            self.epoch_sampler.returned = None

    def _read(self, batches: Iterable[Any]) -> Iterator[Any]:
        self._tasks.begin(batches, self.num_workers, self.prefetch)
        inner = self._persistent
        if inner is None:
            options = {name: getattr(self, name) for name in _WORKER_OPTIONS}
            options["worker_init_fn"] = functools.partial(_start_worker, self.worker_init_fn)
            reader = Batches(self.dataset, self.streams, self.num_workers > 0)
            inner = torch.utils.data.DataLoader(reader, batch_size=None, sampler=self._tasks, **options)
            self._persistent = inner if self.persistent_workers else None
        yield from inner

    def __iter__(self) -> Iterator[Any]:
        """A generator, so that it takes the epoch at the first batch: Lightning sets the epoch after iter()."""
        if not self._has_own_order:
            count = len(self) if hasattr(self.epoch_sampler, "__len__") else None
            for number, batch in enumerate(self._read(self.batch_sampler), 1):
                self._is_in_mid_epoch = number != count
                yield batch
            self._is_in_mid_epoch = False
            return
        size, drop_last = self.batch_sampler.batch_size, self.batch_sampler.drop_last
        current = Pass(self.epoch_sampler)
        current.report(position := current.position)
        for batch in self._read(_batched(current.samples, size, drop_last)):
            position += size
            self._is_in_mid_epoch = current.end - position >= (size if drop_last else 1)
            current.report(position if self._is_in_mid_epoch else current.end)
            yield batch
        current.finish()

    def state_dict(self) -> dict[str, Any]:
        """Counts the batches that the loader has returned, not those that it has prefetched.

        Lightning saves the state of every loader, so a state that cannot be resumed is refused only when it is loaded.
        """
        if not self._has_own_order or (self._is_in_mid_epoch and not getattr(self, "in_order", True)):
            reason = "in_order=False" if self._has_own_order else type(self.epoch_sampler).__name__
            return {"version": STATE_VERSION, "untracked": reason, "mid_epoch": self._is_in_mid_epoch}
        sampler: Sampler = self.epoch_sampler
        if sampler.is_prepared:
            raise RuntimeError(
                "accelerator.prepare() has replaced this loader, so it does not know the position; resume with "
                "accelerator.skip_first_batches(), or do not pass the loader to prepare()"
            )
        return sampler.state_dict(sampler.position)

    def load_state_dict(self, state: dict[str, Any]) -> None:
        if "untracked" in state:
            if state["mid_epoch"]:
                raise ValueError(
                    f"cannot resume in mid-epoch with {state['untracked']}; use trainfs's Sampler and batches in "
                    "order, with a MixedDataset for weights, or resume from the end of an epoch"
                )
        elif self._has_own_order:
            self.epoch_sampler.load_state_dict(state)
        else:
            raise ValueError(f"this state needs trainfs's Sampler, not {type(self.epoch_sampler).__name__}")
        self._is_in_mid_epoch = False
