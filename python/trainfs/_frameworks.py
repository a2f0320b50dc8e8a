"""Finds out which training framework is using a sampler, by looking at the call stack.

Accelerate and Lightning wrap a sampler without telling it, and each then needs it to behave in its own way.
test/clients/pytorch_frameworks.py checks this module against the real frameworks.
"""

from __future__ import annotations

import functools
import inspect
import sys
import weakref
from collections.abc import Iterator
from typing import Any, NamedTuple

_FIT_LOOPS = ("lightning.pytorch.loops.fit_loop", "pytorch_lightning.loops.fit_loop")
_LOADER_STARTS = ("setup_data", "on_advance_start")  # the methods of a fit loop that can load and start its loaders
_ACCELERATE = "accelerate.data_loader"
_COUNTERS = (_ACCELERATE, "lightning.fabric.wrappers", "lightning_fabric.wrappers")
_SAMPLER_KEY = "trainfs_sampler"


class Prepared(NamedTuple):
    """A loader that Accelerate's `prepare` has rebuilt."""

    processes: int  # among which Accelerate divides the sampler's samples
    epoch: int  # `skip_first_batches` hides the sampler from `set_epoch`


class Resume(NamedTuple):
    state: dict[str, Any] | None  # of the sampler at the beginning of the epoch; release 0.3.0 saved none
    is_finished: bool


class Batching(NamedTuple):
    """The loader of the epoch that Lightning resumes."""

    size: int
    drop_last: bool
    finished: int  # batches, of whatever size they had

    def count_for(self, samples: int) -> int:
        return samples // self.size if self.drop_last else -(-samples // self.size)


def _callers(*modules: str, methods: tuple[str, ...] = ()) -> Iterator[Any]:
    """Yields `self` of each method on the stack that belongs to one of the modules."""
    frame = inspect.currentframe() if any(module in sys.modules for module in modules) else None
    while frame is not None:
        is_wanted = frame.f_globals.get("__name__") in modules and (not methods or frame.f_code.co_name in methods)
        if is_wanted and "self" in frame.f_locals:
            yield frame.f_locals["self"]
        frame = frame.f_back


def accelerate_caller() -> Prepared | None:
    callers = [vars(each) for each in _callers(_ACCELERATE)]
    if not callers:
        return None
    for each in callers:  # This also visits what it appends: the wrappers between a loader and the sampler.
        inner = each.get("base_dataloader", each.get("batch_sampler"))
        callers += [vars(inner)] if hasattr(inner, "__dict__") else []
    # A wrapper that shards has `num_processes`. A loader that dispatches batches from rank 0 has it in `state`.
    processes = max(each.get("num_processes") or getattr(each.get("state"), "num_processes", 1) for each in callers)
    return Prepared(processes, max(each.get("iteration", 0) for each in callers))


def is_called_by_counter() -> bool:
    """Whether a wrapper of the loader begins a pass, and sets the epoch to the number of its earlier passes."""
    return any(True for _ in _callers(*_COUNTERS, methods=("__iter__",)))


def _state_with_sampler(loader: weakref.ref[Any], sampler: Any) -> dict[str, Any]:
    alive: Any = loader()
    return {**type(alive).state_dict(alive), _SAMPLER_KEY: sampler.state_dict()}


def accelerate_resume() -> Resume | None:
    """Describes the state that a stateful loader of Accelerate is about to load."""
    for loader in _stateful_loaders():
        if state := getattr(loader, "next_iter_state", None):
            resume = Resume(state.get(_SAMPLER_KEY), bool(state.get("_iterator_finished")))
            if resume.is_finished and resume.state:  # Its batches need not be skipped.
                loader.next_iter_state = None
            return resume
    return None


def add_to_accelerate_states(sampler: Any) -> None:
    for loader in _stateful_loaders():
        loader.state_dict = functools.partial(_state_with_sampler, weakref.ref(loader), sampler)


def _stateful_loaders() -> Iterator[Any]:
    """Yields those that hide the sampler from torchdata, which then saves only a count of batches."""
    for wrapper in _callers(_ACCELERATE, methods=("__iter__",)):
        loader = wrapper.base_dataloader if vars(wrapper).get("use_stateful_dataloader") else None
        if loader is not None and not type(loader.batch_sampler).__module__.startswith("torchdata"):
            yield loader


def restart_early_lightning_loaders(is_in_wrong_epoch: bool) -> None:
    """`estimated_stepping_batches` starts the loaders before Lightning has their states, so none gets its state."""
    for loop in _callers(*_FIT_LOOPS, methods=("on_advance_start",)):
        is_resuming = loop.restarting or getattr(loop, "is_resuming", False)
        states = getattr(loop, "_combined_loader_states_to_load", None)
        if is_resuming and states:
            loop._combined_loader_states_to_load = []
            loop._combined_loader._load_state_dicts(states)
            iter(loop._data_fetcher)
        elif is_resuming and is_in_wrong_epoch:
            iter(loop._data_fetcher)


def is_called_by_lightning() -> bool:
    return any(True for _ in _callers(*_FIT_LOOPS))


def is_lightning_in_mid_epoch() -> bool:
    counts = [loop.epoch_progress.total for loop in _callers(*_FIT_LOOPS)]
    return any(each.started > each.processed for each in counts)


def _lightning_batches(sampler: Any) -> Batching | None:
    """Returns None unless the sampler's position has to agree with the batches that Lightning has counted."""
    for loop in _callers(*_FIT_LOOPS, methods=_LOADER_STARTS):
        combined = loop._combined_loader
        for loader, limit in zip(combined.flattened, combined.limits):
            batches: Any = getattr(loader, "batch_sampler", None)
            is_own = getattr(batches, "sampler", None) is sampler and hasattr(batches, "batch_size")
            # Lightning repeats the shorter ones of several loaders, and torchdata replays from an older snapshot.
            if is_own and limit == max(combined.limits) and getattr(loader, "snapshot_every_n_steps", 1) == 1:
                finished = loop.epoch_loop.batch_progress.current.processed
                return Batching(batches.batch_size, getattr(batches, "drop_last", False), finished)
    return None


def check_lightning_finishes(sampler: Any, rest: range, length: int, world_size: int) -> None:
    """Lightning takes the length once for all epochs, and subtracts the finished batches itself."""
    if rest.stop > length:
        raise ValueError(
            f"Lightning would end the resumed epoch early on {world_size} ranks, and skip samples; "
            "resume with as many ranks as before or fewer, or from a checkpoint at the end of an epoch"
        )
    if rest.start and (batches := _lightning_batches(sampler)):
        needed = batches.count_for(len(rest))
        if needed and batches.finished + needed > batches.count_for(length):
            raise ValueError(
                f"Lightning would end the resumed epoch early with batches of {batches.size}, and skip samples; "
                "resume with the same batch size or a smaller one, or from a checkpoint at the end of an epoch"
            )


def lightning_epoch() -> int:
    """Returns the epoch that Lightning resumes, or 0. It starts the loader's workers before it calls `set_epoch`."""
    loops = _callers(*_FIT_LOOPS, methods=_LOADER_STARTS)
    return max((int(loop.epoch_progress.current.processed) for loop in loops), default=0)
