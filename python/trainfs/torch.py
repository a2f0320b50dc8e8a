"""A sampler and a data loader for PyTorch. See docs/users/datasets.md and docs/users/frameworks.md.

loader = DataLoader(ShardDataset("trainfs://mds1/trainfs/coco", transform=decode), batch_size=256, num_workers=4)
for epoch in range(10):
    loader.set_epoch(epoch)
    for batch in loader: ...
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Any

import torch.utils.data

from ._iterator import LoaderIterator, Progress
from ._mixing import MixedDataset
from ._sampler import Sampler
from ._schedule import STATE_VERSION as STATE_VERSION
from .datasets import FileDataset, JsonlDataset, ParquetDataset, ShardDataset, TarDataset, TokenDataset

__all__ = [
    "DataLoader",
    "FileDataset",
    "JsonlDataset",
    "MixedDataset",
    "ParquetDataset",
    "Sampler",
    "ShardDataset",
    "TarDataset",
    "TokenDataset",
]

_UNTRACKED_VERSION = 2
_UNORDERED = "in_order=False"


class DataLoader(torch.utils.data.DataLoader):  # type: ignore[misc]
    """Each worker reads its next `prefetch` batches on `streams` threads. The batches do not depend on `num_workers`.

    While the data is cached, a worker reads each batch when it is due, which is faster.
    Each rank skips up to `max_bad_samples` samples of an epoch that cannot be read or transformed, and warns of each.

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
        max_bad_samples: int = 0,
        **options: Any,
    ) -> None:
        if batch_size is None or isinstance(dataset, torch.utils.data.IterableDataset):
            raise TypeError("use torch.utils.data.DataLoader for an IterableDataset or for batch_size=None")
        if batch_size < 1 or prefetch < 0 or not 1 <= streams <= 64:
            raise ValueError("batch_size must be at least 1, prefetch at least 0, and streams from 1 to 64")
        if isinstance(max_bad_samples, bool) or not 0 <= max_bad_samples <= 10**6 or max_bad_samples % 1:
            raise ValueError(f"max_bad_samples must be a number of samples from 0 to 10**6, not {max_bad_samples}")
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
        self.prefetch, self.streams, self.max_bad_samples = prefetch, streams, max_bad_samples
        self.epoch_sampler: Any = getattr(self.batch_sampler, "sampler", self.batch_sampler)
        self._progress = Progress()

    @property
    def _has_own_order(self) -> bool:
        """Whether the batches are consecutive samples of trainfs's Sampler."""
        is_plain = type(self.batch_sampler) is torch.utils.data.BatchSampler
        return is_plain and getattr(type(self.epoch_sampler), "__iter__", None) is Sampler.__iter__

    def set_epoch(self, epoch: int) -> None:
        for sampler in {id(each): each for each in (self.batch_sampler, self.epoch_sampler)}.values():
            if hasattr(sampler, "set_epoch"):
                sampler.set_epoch(epoch)
        self._progress.is_in_mid_epoch = False
        if self._has_own_order and self._progress.failed is None:
            self.epoch_sampler._forget_returned()

    @property
    def skipped(self) -> list[str]:
        """The bad samples of this rank in the last epoch that has begun, each with its error."""
        return list(self._progress.skipped.values())

    def __iter__(self) -> Iterator[Any]:
        return LoaderIterator(self, self._progress, self.epoch_sampler if self._has_own_order else None)

    def state_dict(self) -> dict[str, Any]:
        """Counts the batches that the loader has returned, not those that it has prefetched.

        Lightning saves the state of every loader, so a state that cannot be resumed is refused only when it is loaded.
        """
        if not self._has_own_order:
            reason = type(self.epoch_sampler).__name__
            return {"version": _UNTRACKED_VERSION, "untracked": reason, "mid_epoch": self._progress.is_in_mid_epoch}
        sampler: Sampler = self.epoch_sampler
        if sampler.is_prepared:
            raise RuntimeError(
                "accelerator.prepare() has replaced this loader, so it does not know the position; resume with "
                "accelerator.skip_first_batches(), or do not pass the loader to prepare()"
            )
        state = sampler._returned_state()
        if self._progress.is_in_mid_epoch and not getattr(self, "in_order", True):
            return {**state, "version": STATE_VERSION, "consumed": _UNORDERED}
        return state

    def load_state_dict(self, state: dict[str, Any]) -> None:
        if state.get("consumed") == _UNORDERED:
            state = {"untracked": _UNORDERED, "mid_epoch": True}
        if "untracked" in state:
            if state["mid_epoch"]:
                raise ValueError(
                    f"cannot resume in mid-epoch with {state['untracked']}; use trainfs's Sampler and batches in "
                    "order, with a MixedDataset for weights, or resume from the end of an epoch"
                )
        elif self._has_own_order:
            self.epoch_sampler.load_state_dict(state)
            self._progress.loads += 1
        else:
            raise ValueError(f"this state needs trainfs's Sampler, not {type(self.epoch_sampler).__name__}")
        self._progress.is_in_mid_epoch = False
