"""Finds out which training framework is using a sampler, by looking at the call stack.

Accelerate and Lightning wrap a sampler without telling it, and each then needs it to behave in its own way.
test/clients/frameworks/pytorch_frameworks.py checks this module against the real frameworks.
"""

from __future__ import annotations

import inspect
import sys
from collections.abc import Iterator
from typing import Any, NamedTuple

_FIT_LOOPS = ("lightning.pytorch.loops.fit_loop", "pytorch_lightning.loops.fit_loop")


class Prepared(NamedTuple):
    """A loader that Accelerate's `prepare` has rebuilt."""

    processes: int  # among which Accelerate divides the sampler's samples
    epoch: int  # `skip_first_batches` hides the sampler from `set_epoch`


class Batching(NamedTuple):
    """The loader of the epoch that Lightning resumes."""

    size: int
    drop_last: bool
    finished: int  # batches, of whatever size they had

    def count_for(self, samples: int) -> int:
        return samples // self.size if self.drop_last else -(-samples // self.size)


def _callers(*modules: str, method: str | None = None) -> Iterator[Any]:
    """Yields `self` of each method on the stack that belongs to one of the modules."""
    frame = inspect.currentframe() if any(module in sys.modules for module in modules) else None
    while frame is not None:
        is_wanted = frame.f_globals.get("__name__") in modules and method in (None, frame.f_code.co_name)
        if is_wanted and "self" in frame.f_locals:
            yield frame.f_locals["self"]
        frame = frame.f_back


def accelerate_caller() -> Prepared | None:
    callers = [vars(each) for each in _callers("accelerate.data_loader")]
    if not callers:
        return None
    # A wrapper that shards has `num_processes`. A loader that dispatches batches from rank 0 has it in `state`.
    processes = max(each.get("num_processes") or getattr(each.get("state"), "num_processes", 1) for each in callers)
    return Prepared(processes, max(each.get("iteration", 0) for each in callers))


def is_called_by_lightning() -> bool:
    return any(True for _ in _callers(*_FIT_LOOPS))


def lightning_batches(sampler: Any) -> Batching | None:
    """Returns None unless the sampler's position has to agree with the batches that Lightning has counted."""
    for loop in _callers(*_FIT_LOOPS, method="setup_data"):
        combined = loop._combined_loader
        for loader, limit in zip(combined.flattened, combined.limits):
            batches: Any = getattr(loader, "batch_sampler", None)
            is_own = getattr(batches, "sampler", None) is sampler and hasattr(batches, "batch_size")
            # Lightning repeats the shorter ones of several loaders, and torchdata replays from an older snapshot.
            if is_own and limit == max(combined.limits) and getattr(loader, "snapshot_every_n_steps", 1) == 1:
                finished = loop.epoch_loop.batch_progress.current.processed
                return Batching(batches.batch_size, getattr(batches, "drop_last", False), finished)
    return None


def lightning_epoch() -> int:
    """Returns the epoch that Lightning resumes, or 0. It starts the loader's workers before it calls `set_epoch`."""
    loops = _callers(*_FIT_LOOPS, method="setup_data")
    return max((int(loop.epoch_progress.current.processed) for loop in loops), default=0)
