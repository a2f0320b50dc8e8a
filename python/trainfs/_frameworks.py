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


def lightning_epoch() -> int:
    """Returns the epoch that Lightning resumes, or 0. It starts the loader's workers before it calls `set_epoch`."""
    loops = _callers(*_FIT_LOOPS, method="setup_data")
    return max((int(loop.epoch_progress.current.processed) for loop in loops), default=0)
