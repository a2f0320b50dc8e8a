"""The iterator of trainfs.torch.DataLoader: it runs an inner loader, counts the batches, and goes on after errors."""

from __future__ import annotations

import contextlib
import functools
import gc
import inspect
import itertools
import os
import warnings
import weakref
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple

import torch.utils.data

from ._batches import Batches, Delivery, Reading
from ._dataset import unchanged
from ._epochs import Use
from ._prefetch import Tasks
from ._ranks import group_ranks
from ._read_ahead import forget_due_reads, reads_are_due
from ._sampler import Pass, Sampler

_BATCHING = ("dataset", "batch_size", "shuffle", "sampler", "batch_sampler", "drop_last", "collate_fn")
_WORKER_OPTIONS = [name for name in inspect.signature(torch.utils.data.DataLoader).parameters if name not in _BATCHING]


class _Failed(NamedTuple):
    current: Pass
    position: int  # from which the epoch goes on
    iterator: weakref.ref[LoaderIterator]


class Progress:
    """What the iterators of one loader share."""

    def __init__(self) -> None:
        self.is_in_mid_epoch = False
        self.loads = 0  # of states
        self.failed: _Failed | None = None  # set if the last call of next() has raised an error
        self.skipped: dict[str, str] = {}  # by index
        self.skipped_epoch: int | None = None
        self.persistent: Any = None  # the inner loader, if it keeps its workers
        self.persistent_user: weakref.ref[LoaderIterator] | None = None

    def __reduce__(self) -> tuple[type, tuple[()]]:
        return Progress, ()


def _start_worker(worker_init_fn: Callable[[int], None] | None, worker: int) -> None:
    """Makes get_worker_info().dataset the user's dataset."""
    gc.freeze()  # a full collection would write to every inherited object, and so copy the parent's memory
    with contextlib.suppress(OSError):  # Its threads then do not preempt each other, only to wait for the GIL.
        if os.sched_getscheduler(0) == os.SCHED_OTHER:
            os.sched_setscheduler(0, os.SCHED_BATCH, os.sched_param(0))
    info = torch.utils.data.get_worker_info()
    object.__setattr__(info, "dataset", info.dataset.dataset)
    if worker_init_fn is not None:
        worker_init_fn(worker)


def _batched(samples: Iterator[int], size: int, drop_last: bool) -> Iterator[list[int]]:
    while len(batch := list(itertools.islice(samples, size))) >= (size if drop_last else 1):
        yield batch


def _raise(failure: Any) -> None:
    try:
        if isinstance(failure, Exception):
            raise failure
        failure.reraise()
    except StopIteration as error:
        raise RuntimeError("the dataset, its transform or collate_fn has raised StopIteration") from error


class LoaderIterator:
    """It takes the epoch at the first batch, because Lightning sets the epoch after iter().

    A failed batch counts only when the loop goes on. So a job that saves its state and exits reads that batch again.
    """

    def __init__(self, loader: Any, progress: Progress, sampler: Sampler | None) -> None:
        self._loader, self._progress, self._sampler = loader, progress, sampler
        self._deliveries: Iterator[Delivery] | None = None
        self._current: Pass | None = None
        self._position = 0  # in samples, or in batches without a sampler
        self._batches: int | None = None  # without a sampler: their number, if it is known
        self._is_closed, self._loads = False, progress.loads

    def __iter__(self) -> LoaderIterator:
        return self

    def __next__(self) -> Any:
        while not self._is_closed:
            try:
                if batches := self._step():
                    return batches[0]
            except Exception:
                if self._is_ordered:
                    self._progress.failed = self._failed()
                raise
        raise StopIteration

    def close(self) -> None:
        if self._current:
            self._current.abandon()
        self._is_closed, self._deliveries, self._current = True, None, None

    @property
    def _is_ordered(self) -> bool:
        return bool(getattr(self._loader, "in_order", True))

    def _failed(self) -> _Failed | None:
        return _Failed(self._current, self._position, weakref.ref(self)) if self._current else None

    def _step(self) -> Any:
        """Returns a list with the next batch, or an empty one."""
        progress = self._progress
        if self._loads != progress.loads:  # A loop that rolls back goes on from the loaded position.
            self._loads, self._deliveries, self._current = progress.loads, None, None
        if progress.failed and progress.failed.current is self._current:
            progress.failed = None
        if self._deliveries is None:
            self._deliveries = self._start(self._begin_other() if self._sampler is None else self._begin(self._sampler))
        try:
            with reads_are_due():
                delivery = next(self._deliveries, None)
        except BaseException:
            # PyTorch would leave out the batches of a dead worker, so new workers begin at the position.
            if self._current and self._current.is_current and self._is_ordered:
                self._deliveries = progress.persistent = None
            raise
        if delivery is None:
            if self._current:
                self._current.finish()
            progress.is_in_mid_epoch = False
            self.close()
            return ()
        self._advance()
        if delivery.failure is not None:
            _raise(delivery.failure)
        self._note_skipped(delivery)
        if self._current:
            self._current.report(self._position)
        return delivery.batches

    def _advance(self) -> None:
        if self._current is None:
            self._position += 1
            self._progress.is_in_mid_epoch = self._position != self._batches
            return
        batching, end = self._loader.batch_sampler, self._current.end
        self._position += batching.batch_size
        if end - self._position < (batching.batch_size if batching.drop_last else 1):
            self._position = end
        self._progress.is_in_mid_epoch = self._position < end

    def _begin_other(self) -> Any:
        self._batches = len(self._loader) if hasattr(self._loader.epoch_sampler, "__len__") else None
        self._progress.skipped.clear()
        return self._loader.batch_sampler

    def _begin(self, sampler: Sampler) -> Iterator[list[int]]:
        progress = self._progress
        failed, progress.failed = self._failed() or progress.failed, None
        if failed and failed.current.is_current:
            if not self._current:
                warnings.warn(f"epoch {sampler.epoch} goes on after the error of its last iterator", stacklevel=4)
            if earlier := failed.iterator():  # Its traceback would keep its workers alive.
                earlier._deliveries = None
            failed.current.abandon()
            self._current = Pass(sampler, failed.position)
        else:
            current = Pass(sampler)
            current.begin(Use.LOOKS)
            self._current = current
        self._position = self._current.position
        if progress.skipped_epoch != sampler.epoch:
            progress.skipped, progress.skipped_epoch = {}, sampler.epoch
        batching = self._loader.batch_sampler
        return _batched(self._current.samples, batching.batch_size, batching.drop_last)

    def _start(self, batches: Iterable[Any]) -> Iterator[Delivery]:
        """Persistent workers serve one iterator at a time, so a second one gets its own."""
        loader, progress = self._loader, self._progress
        user = progress.persistent_user() if progress.persistent_user else None
        if user is not None and user is not self and user._has_returned_all():
            user.close()
        inner = progress.persistent if user is None or user._deliveries is None else None
        if inner is None:
            options = {name: getattr(loader, name) for name in _WORKER_OPTIONS}
            options["worker_init_fn"] = functools.partial(_start_worker, loader.worker_init_fn)
            ranks = (group_ranks() or (0, 1))[1] if self._sampler is None else self._sampler.num_replicas
            skips = loader.max_bad_samples > 0
            reading = Reading(loader.streams, loader.num_workers > 0, loader.collate_fn, skips, ranks > 1)
            reader = Batches(loader.dataset, reading)
            inner = torch.utils.data.DataLoader(reader, None, sampler=Tasks(), collate_fn=unchanged, **options)
        if loader.persistent_workers:
            progress.persistent, progress.persistent_user = inner, weakref.ref(self)
        forget_due_reads()
        inner.sampler.begin(batches, loader.num_workers, loader.prefetch)
        deliveries: Iterator[Delivery] = iter(inner)
        return deliveries

    def _has_returned_all(self) -> bool:
        return self._position == (self._current.end if self._current else self._batches)

    def _note_skipped(self, delivery: Delivery) -> None:
        skipped, limit = self._progress.skipped, self._loader.max_bad_samples
        for index, text in delivery.skipped:
            if repr(index) not in skipped and len(skipped) >= limit:
                raise RuntimeError(
                    f"this epoch has more than max_bad_samples={limit} bad samples; correct them or raise the limit. "
                    f"loader.skipped has the earlier ones, and the last is {text}"
                )
            skipped[repr(index)] = text
            warnings.warn(f"skipped {text}", stacklevel=4)
