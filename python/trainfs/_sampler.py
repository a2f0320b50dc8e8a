"""The sampler of trainfs.torch: it keeps the position in the epoch's schedule."""

from __future__ import annotations

import dataclasses
import functools
import operator
import warnings
import weakref
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import numpy
import torch.utils.data

from . import _frameworks as frameworks
from ._epochs import Epochs, Use
from ._layout import WINDOW_BYTES, Homes, block_order, shard_order, suits
from ._mix_schedule import MixOrder, MixSchedule, resume_mix
from ._mixing import identity_of, is_keyed, is_whole_mix
from ._ordering import Order
from ._ranks import SeedCheck, gather_places, group_ranks, launcher_ranks
from ._schedule import Schedule, parse, resume
from ._windows import Windows

_WINDOW_SHARDS = 16
_SHARING_PROCESSES_MAX = 16  # With more, each needs too little of a window that Accelerate divides to read it ahead.


def _check_window(window: int | None, keyed: bool | None, window_bytes: float | None) -> None:
    if window is not None and not 1 <= window <= 32:
        raise ValueError(f"window must be from 1 to 32 shards, not {window}; give a size as window_bytes")
    if window_bytes is not None and (window is not None or keyed is not None):
        raise ValueError("window and keyed select an order of whole shards, so leave them out with window_bytes")
    if window_bytes is not None and (isinstance(window_bytes, str) or not window_bytes >= 1024):
        raise ValueError(f"window_bytes must be a number from 1024 on, such as 2**30 or math.inf, not {window_bytes!r}")


def _schedule_of(order: Order, epoch: int) -> Schedule:
    return MixSchedule.begin(order, epoch) if isinstance(order, MixOrder) else Schedule(order, epoch)


class Sampler(torch.utils.data.DistributedSampler):  # type: ignore[misc]
    """Gives each rank the same number of samples, and shuffles them within windows of small blocks from all files.

    Without `rank` and `world_size`, they come from torch.distributed. If the process group exists, all ranks must
    create the sampler together. A window has `window_bytes`: 1 GiB by default, and math.inf for a full shuffle.
    With `locality`, a rank gets the shards of its own node first, so the order depends on where they lie. `nodes` names
    the node of each rank if there is no process group yet. With `sticky`, a rank keeps its samples in every epoch,
    which suits a cache on its node. `drop_last` evens the ranks by dropping samples, not repeating them.

    `window` or `keyed` select the orders of release 0.3.0, which shuffle within `window` (16) whole shards at a time.
    """

    # The base class only tells frameworks that the samples are already divided, so its constructor is not called.
    def __init__(
        self,
        dataset: Any,
        *,
        rank: int | None = None,
        world_size: int | None = None,
        nodes: Sequence[str] | None = None,
        shuffle: bool = True,
        seed: int = 0,
        drop_last: bool = False,
        window: int | None = None,
        sticky: bool = False,
        keyed: bool | None = None,
        window_bytes: float | None = None,
        locality: bool = True,
    ) -> None:
        self._is_automatic = rank is None and world_size is None
        self._group = group_ranks() if self._is_automatic else None
        if self._is_automatic:
            rank, world_size = self._group or launcher_ranks()
        if rank is None or world_size is None or not 0 <= rank < world_size:
            raise ValueError(f"give both rank and world_size, with 0 <= rank < world_size; got {rank} and {world_size}")
        if nodes is not None and (isinstance(nodes, str) or len(nodes) != world_size):
            raise ValueError(f"nodes must name the node of each of the {world_size} ranks")
        _check_window(window, keyed, window_bytes)
        self.dataset, self.shuffle, self.seed, self.drop_last = dataset, shuffle, seed, drop_last
        names = list(nodes) if nodes is not None and locality else None
        settings = (operator.index(seed), bool(shuffle), bool(drop_last), int(window or _WINDOW_SHARDS), bool(sticky))
        self._settings = Order(len(dataset), operator.index(world_size), *settings, rank_nodes=names)
        seeds = f"{seed}, and {dataset.seed} for the mix" if is_whole_mix(dataset) else str(seed)
        self._seeds = SeedCheck(len(dataset), seeds if shuffle else "none")
        self._seeds.run(world_size)

        def find_places(shard_nodes: Callable[[], list[list[str]]]) -> tuple[Homes, Sequence[str] | None]:
            if locality and self._group and self._group[1] > 1:
                homes, found = gather_places(shard_nodes)
                self._seeds.run(len(found))
                return homes, names or found
            return (shard_nodes(), names) if names else (None, None)

        self._has_default_order = shuffle and window is None and keyed is None and (window_bytes or suits(dataset))
        if self._has_default_order:
            self._given = block_order(dataset, self._settings, window_bytes or WINDOW_BYTES, find_places)
        else:
            keyed = is_keyed(dataset) if keyed is None else keyed
            self._given = shard_order(dataset, self._settings, keyed, find_places)
        self._created = self._given  # A loaded state can replace `_given`.
        self._own, self._rank = self._given, rank  # for the present ranks
        self._epochs, self._epoch_before_load = Epochs(), 0
        self.is_prepared = False  # whether the last pass came from a loader that Accelerate has rebuilt
        self._is_loaded = False
        self._use(_schedule_of(self._own, 0))

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_passes": []}

    def _use(self, schedule: Schedule, start: int = 0) -> None:
        self._schedule = schedule  # of this epoch; a checkpoint may have other ranks and places
        self.start = start  # the samples that the next pass skips
        self._finished: Schedule | None = None  # the resized epoch, while the pass after it may be a look
        self.returned: int | None = None  # the position of trainfs's DataLoader; None before the epoch's first pass
        self._passes: list[weakref.ref[Pass]] = []  # from which that loader has returned some batches, but not all
        self._windows = Windows(self.dataset, [] if self._is_overridden else schedule.window_samples())

    @property
    def _is_overridden(self) -> bool:
        return getattr(self.remaining, "__func__", None) is not Sampler.remaining

    def _resume(self, state: dict[str, Any], given: Order, world_size: int) -> tuple[Order, Schedule, int]:
        own = given if world_size == given.world_size else given.without_places(world_size)
        if isinstance(own, MixOrder):
            return own, *resume_mix(state, own)
        return own, *resume(state, own, lambda: self._identity)

    def _bind(self) -> Schedule:
        """Follows a process group that began after the sampler, and leaves the division to Accelerate if it divides."""
        prepared = frameworks.accelerate_caller()
        is_divided = prepared is not None and prepared.processes > 1
        if prepared is None and self.is_prepared and self._is_loaded:  # A resize would change the order of a mix.
            return self._schedule
        if not self._is_automatic:
            if is_divided and self._own.world_size > 1:
                raise ValueError(
                    "Accelerate would divide the samples of this rank among the ranks again; create the Sampler "
                    "without rank and world_size, or do not pass the loader to accelerator.prepare()"
                )
            return self._schedule
        self._group = group_ranks() or self._group
        self._rank, world_size = (0, 1) if is_divided else self._group or launcher_ranks()
        if world_size != self._own.world_size:
            self._own, schedule, start = self._resume(self._schedule.state(self.start, None), self._given, world_size)
            self._use(schedule if self._is_loaded or start else _schedule_of(self._own, self.epoch), start)
        return self._schedule

    @property
    def rank(self) -> int:
        self._bind()
        return self._rank

    @property
    def num_replicas(self) -> int:
        return self._bind().world_size

    @property
    def num_samples(self) -> int:
        """Of each rank in a whole epoch."""
        self._bind()
        return self._own.per_rank

    @property
    def total_size(self) -> int:
        return self.num_samples * self.num_replicas

    @property
    def position(self) -> int:
        """The samples of this epoch that trainfs's DataLoader has returned on this rank, by its furthest iterator."""
        self._bind()
        returned = self.start if self.returned is None else self.returned
        return max((each.returned for each in self._live_passes() if not each.is_look), default=returned)

    def _live_passes(self) -> list[Pass]:
        return [each for reference in self._passes if (each := reference())]

    def _forget_returned(self) -> None:
        self.returned, self._passes = None, []

    def _returned_state(self) -> dict[str, Any]:
        """Returns the state at `position`, with a warning if that may not be what the loop has trained on."""
        position, end = self.position, self._schedule.end
        if self._finished:
            return self._finished.state(self._finished.end, self._identity)
        if self._epochs.use == Use.LOOKS and self.start < position < end and not self._live_passes():
            advice = "counts the only batch of a dropped iterator; after a mere look, call loader.set_epoch() again"
            warnings.warn(f"the loader's state {advice}", stacklevel=3)
        elif position < end == self.returned:
            advice = "is that of an iterator in mid-epoch, although another has finished; close() one that is not used"
            warnings.warn(f"the loader's state {advice}", stacklevel=3)
        return self.state_dict(position)

    @property
    def epoch(self) -> int:
        return self._schedule.epoch

    @epoch.setter
    def epoch(self, epoch: int) -> None:
        if epoch != self.epoch:
            self._epochs.note_forced()
            self._move(operator.index(epoch))

    def _move(self, epoch: int) -> None:
        if epoch != self.epoch:
            is_unread = self._epochs.use == Use.LOOKS and self.start == self._schedule.first and not self._finished
            self._use((self._finished or self._schedule).whole(self._own, epoch, is_unread))
            self._epochs.note_move(epoch)

    def set_epoch(self, epoch: int) -> None:
        """The epoch of a loaded state keeps its position, and an earlier epoch does not replace it."""
        epoch, epochs = operator.index(epoch), self._epochs
        frameworks.restart_early_lightning_loaders(epoch > self.epoch and epochs.passes > 0)
        if not frameworks.is_called_by_counter():
            self._move(epochs.chosen(epoch))
            return
        frameworks.add_to_accelerate_states(self)
        if resumed := frameworks.accelerate_resume():
            self._load_for_accelerate(*resumed)
        self._move(epochs.counted(epoch))

    def _load_for_accelerate(self, state: dict[str, Any] | None, is_finished: bool) -> None:
        """Accelerate skips the finished batches itself, so the epoch must have the order that it had."""
        chosen = self.epoch if self._epochs.is_chosen else None
        if state is None:
            if chosen is None:
                warnings.warn("the checkpoint lacks the epoch; unless it is 0, call loader.set_epoch()", stacklevel=4)
            order = shard_order(self.dataset, self._settings, is_keyed(self.dataset), lambda _: (None, None))
            self.load_state_dict(Schedule(order, self.epoch).state(0, None))
            return
        self.load_state_dict({**state, "consumed": state["order"]["samples"] * is_finished})
        if not is_finished and self.state_dict() != state:
            raise ValueError(
                "a loader from accelerator.prepare() cannot resume in mid-epoch with another dataset, other weights or "
                "other settings; leave it out of prepare(), and call accelerator.register_for_checkpointing(loader)"
            )
        if chosen is not None:
            self._move(self._epochs.chosen(chosen))

    @functools.cached_property
    def _identity(self) -> str | None:
        return identity_of(self.dataset)

    def __len__(self) -> int:
        """That of a whole epoch, also after a resume."""
        return self.num_samples

    def __iter__(self) -> Iterator[int]:
        return Pass(self)

    def remaining(self) -> Any:
        """Returns the indices of the next pass as an array. A subclass can override it to change the order."""
        return numpy.fromiter(self._next_schedule().samples(self._rank, self.start), dtype=numpy.int64)

    def _next_schedule(self) -> Schedule:
        """A resized schedule has only the rest of an epoch, so a pass from position 0 needs a new one."""
        schedule = self._bind()
        if self._is_automatic and self._group is None and schedule.world_size > 1:
            raise RuntimeError(
                f"WORLD_SIZE is {schedule.world_size}, but there is no process group; call "
                "torch.distributed.init_process_group() before the first batch, or pass "
                "sampler=Sampler(dataset, rank=..., world_size=...)"
            )
        return schedule.whole(self._own, self.epoch) if schedule.resizes and not self.start else schedule

    def state_dict(self, consumed: int = 0) -> dict[str, Any]:
        """`consumed` counts the samples of this rank in this epoch, including `start`. All ranks get the same state."""
        return self._bind().state(consumed, self._identity)

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """In mid-epoch, the dataset and the settings must be as they were. The ranks and a mix's weights may differ."""
        self._bind()
        given = self._order_for(state)
        own, schedule, start = self._resume(state, given, self._own.world_size)
        if is_lightning := frameworks.is_called_by_lightning():
            frameworks.check_lightning_finishes(self, range(start, schedule.end), own.per_rank, own.world_size)
        self._given, self._own, self._epoch_before_load, self._is_loaded = given, own, self.epoch, True
        self._epochs.note_load(schedule.epoch, start >= schedule.end, is_lightning)
        self._use(schedule, start)

    def _order_for(self, state: dict[str, Any]) -> Order:
        """A job that began with an order of whole shards keeps it."""
        (saved, _, details), created = parse(state), self._created
        order = saved.order
        is_of_shards = order.shuffle and order.blocks is None and "mix" not in details
        if not self._has_default_order or not is_of_shards or order.samples != created.samples:
            return created
        settings = dataclasses.replace(self._settings, window=order.window)
        places = created.shard_nodes, created.rank_nodes
        given = shard_order(self.dataset, settings, is_keyed(self.dataset), lambda _: places)
        if isinstance(created, MixOrder) and given.shard_sizes == order.shard_sizes:
            return dataclasses.replace(given, shard_nodes=order.shard_nodes)
        return given


class Pass:
    """One pass over a sampler. It has the state that torchdata's StatefulDataLoader saves."""

    def __init__(self, sampler: Sampler, start: int | None = None) -> None:
        self._sampler = sampler
        prepared = frameworks.accelerate_caller()
        sampler.is_prepared, self._processes = prepared is not None, prepared.processes if prepared else 1
        sampler._move(max(sampler.epoch, prepared.epoch if prepared else 0, frameworks.lightning_epoch()))
        self._prepare(start)

    def _prepare(self, start: int | None = None) -> None:
        sampler = self._sampler
        earlier = sampler._bind()
        self._schedule = sampler._next_schedule() if start is None else earlier
        if self._schedule is not earlier:
            sampler._use(self._schedule)
            sampler._finished = earlier
        self.position = self.returned = sampler.start if start is None else start
        self.end, self._has_begun, self._reports = self._schedule.end, False, 0
        if sampler._is_overridden:
            self.samples = self._overridden()
        elif self._processes > _SHARING_PROCESSES_MAX:
            self.samples = self._schedule.samples(sampler._rank, self.position)
        else:
            self.samples = sampler._windows.samples(self._schedule, sampler._rank, self.position)

    def _overridden(self) -> Iterator[int]:
        """It calls the subclass only at the first sample, because PyTorch also creates passes that it never uses."""
        indices = self._sampler.remaining()[self.position - self._sampler.start :]
        self.end = self.position + len(indices)
        del self  # A cycle would keep an abandoned pass alive.
        yield from map(int, indices)

    @property
    def is_current(self) -> bool:
        """False once the sampler has moved on to another epoch or state."""
        return self._sampler._schedule is self._schedule

    @property
    def is_look(self) -> bool:
        return self._reports <= 1

    def begin(self, use: Use) -> None:
        sampler = self._sampler
        if not self.is_current:  # set_epoch may come between iter() and the first sample
            self._prepare()
        self._has_begun = True
        sampler._seeds.run(max(self._schedule.world_size, self._processes))
        if sampler._epochs.begin_pass(use) and sampler.shuffle and self.position < self.end:
            warnings.warn(
                f"the loader is about to repeat the order of epoch {sampler.epoch}; call set_epoch() with a new number "
                "before each epoch, keep one iterator to read an epoch in parts, or pass shuffle=False for validation",
                stacklevel=4,
            )

    def __iter__(self) -> Pass:
        return self

    def __next__(self) -> int:
        if not self._has_begun:
            self.begin(Use.UNKNOWN)
        try:
            index = next(self.samples)
        except StopIteration:
            self.finish()
            raise
        self.position += 1
        return index

    def report(self, position: int) -> None:
        """Records what the loader has returned."""
        sampler = self._sampler
        self.returned, self._reports = position, self._reports + 1
        if not self.is_current:
            return
        if self.is_look:
            sampler.returned = max(sampler.returned or 0, position)
        else:
            sampler.returned, sampler._finished = position, None
            sampler._epochs.note_use(Use.PART if position < self.end else Use.ALL)
        others = [each for each in sampler._live_passes() if each is not self]
        sampler._passes = [weakref.ref(each) for each in others + [self] * (position < self.end)]

    def abandon(self) -> None:
        self._sampler._passes = [each for each in self._sampler._passes if each() is not self]

    def finish(self) -> None:
        """Makes the next pass a whole epoch, unless the sampler has moved on.

        The schedule stays, because a loader with workers gets here while its last batches can still be checkpointed.
        """
        sampler = self._sampler
        if self.is_current:
            sampler.start, sampler.returned, sampler._finished = 0, sampler._schedule.end, None
            sampler._epochs.note_use(Use.ALL)

    def state_dict(self) -> dict[str, Any]:
        return self._schedule.state(self.position, self._sampler._identity)

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """StatefulDataLoader loads when its first pass begins, so a later epoch that was set before then counts."""
        sampler, epoch = self._sampler, self._sampler._epoch_before_load
        sampler.load_state_dict(state)
        if sampler._epochs.is_chosen:
            sampler._epochs.chosen(epoch)
        # Lightning sets the next epoch only after the workers have taken their first batches.
        is_over = frameworks.is_lightning_in_mid_epoch() and sampler.start == sampler._schedule.end
        sampler._move(max(epoch, sampler.epoch + is_over, frameworks.lightning_epoch()))
        self._prepare()
