"""Makes the batches in a DataLoader worker. An error travels as a value, so that it costs exactly one batch."""

from __future__ import annotations

import contextlib
import functools
import itertools
import os
from collections.abc import Callable, Sequence
from typing import Any, NamedTuple

import torch._utils

from ._mixing import READ_METHODS, is_composite, locate, read_grouped, read_samples
from ._prefetch import Prefetcher, Task

_REASON_CHARACTERS_MAX = 500
_STAND_INS_MAX = 100  # that are tried for a batch without a good sample


class Delivery(NamedTuple):
    batches: Sequence[Any] = ()  # one, or none
    skipped: Sequence[tuple[Any, str]] = ()  # the index of each bad sample, and its name with the error
    failure: Any = None  # an exception, or PyTorch's wrapper of a worker's exception


class Reading(NamedTuple):
    streams: int
    has_workers: bool
    collate: Callable[[Any], Any]
    skips: bool
    keeps_steps: bool  # A batch must not be left out, because the other ranks would wait for its step.


def _can_prefetch(dataset: Any) -> bool:
    """Whether a sample is transform(fetch()). A `__getitem__` from outside this package may do anything else."""
    methods = [getattr(type(dataset), name) for name in READ_METHODS if hasattr(type(dataset), name)]
    is_own = all(str(getattr(method, "__module__", "")).startswith(f"{__package__}.") for method in methods)
    return is_own and hasattr(dataset, "fetch") and hasattr(dataset, "transform")


def _fetch_inner(dataset: Any, indices: Sequence[int]) -> list[Any]:
    """Returns the innermost dataset of each sample, with the fetched sample or else with its index there."""
    places = [locate(dataset, index) for index in indices]
    found = read_grouped(places, lambda inner, wanted: inner.fetch(wanted) if _can_prefetch(inner) else wanted)
    return [(inner, each) for (inner, _), each in zip(places, found)]


def _complete(dataset: Any, fetched: list[Any]) -> list[Any]:
    return [dataset.transform(each) for each in fetched] if _can_prefetch(dataset) else read_samples(dataset, fetched)


def _name(dataset: Any, index: Any) -> str:
    with contextlib.suppress(Exception):  # Other datasets have no names, and a bad index has none.
        dataset, index = locate(dataset, index)
        return f"sample {index} ({dataset.sample_name(index)})"
    return f"sample {index}"


class Batches:
    """Runs in each worker. The user's code runs on its main thread, which keeps random numbers reproducible."""

    def __init__(self, dataset: Any, reading: Reading) -> None:
        self.dataset, self._reading = dataset, reading
        self._prefetcher: Prefetcher | None = None
        self._last_good: Sequence[Any] = ()

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_prefetcher": None}

    def __getitem__(self, task: Task) -> Delivery:
        try:
            return self._deliver(task)
        except Exception as error:
            if self._reading.has_workers:
                return Delivery(failure=torch._utils.ExceptionWrapper(where="in a DataLoader worker process"))
            return Delivery(failure=error)

    def _deliver(self, task: Task) -> Delivery:
        try:
            samples = self._read(task)
        except Exception:
            if not self._reading.skips:
                raise
            return self._deliver_good_samples(task)
        self._last_good = task.batches[task.number][:1]
        return Delivery([self._reading.collate(samples)])

    def _read(self, task: Task) -> Any:
        dataset, has_parts = self.dataset, is_composite(self.dataset)
        if not has_parts and not _can_prefetch(dataset):
            return read_samples(dataset, list(task.batches[task.number]))
        if self._prefetcher is None or self._prefetcher.pid != os.getpid():
            fetch = functools.partial(_fetch_inner, dataset) if has_parts else dataset.fetch
            self._prefetcher = Prefetcher(fetch, self._reading.streams, self._reading.has_workers)
        fetched = self._prefetcher.take(task)
        return read_grouped(fetched, _complete) if has_parts else _complete(dataset, fetched)

    def _deliver_good_samples(self, task: Task) -> Delivery:
        samples, skipped = [], []
        for index in task.batches[task.number]:
            try:
                samples.append(self.dataset[index])
            except Exception as error:
                reason = f"{type(error).__name__}: {error}"[:_REASON_CHARACTERS_MAX]
                skipped.append((index, f"{_name(self.dataset, index)}: {reason}"))
        if not samples and self._reading.keeps_steps:
            count = len(self.dataset)
            for index in itertools.chain(self._last_good, range(0, count, count // _STAND_INS_MAX + 1)):
                with contextlib.suppress(Exception):
                    samples.append(self.dataset[index])
                    skipped[-1] = skipped[-1][0], f"{skipped[-1][1]}; {_name(self.dataset, index)} stands in"
                    break
            else:
                raise RuntimeError(f"no sample of a batch can be read, nor any to stand in; {skipped[0][1]}")
        return Delivery([self._reading.collate(samples)] if samples else [], skipped)
