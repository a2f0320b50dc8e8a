"""The sampler of trainfs.torch: it finds the ranks, and keeps the position in the epoch's schedule."""

from __future__ import annotations

import dataclasses
import functools
import operator
import os
import socket
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import numpy
import torch.distributed
import torch.utils.data

from ._frameworks import accelerate_caller, is_called_by_lightning, lightning_batches, lightning_epoch
from ._mixing import identity_of, is_keyed, own_shards, sources_of
from ._ordering import Order
from ._schedule import Schedule, resume


def _group_ranks() -> tuple[int, int] | None:
    if torch.distributed.is_available() and torch.distributed.is_initialized():
        return torch.distributed.get_rank(), torch.distributed.get_world_size()
    return None


def _launcher_ranks() -> tuple[int, int]:
    """What torchrun has announced for a process group that does not exist yet."""
    rank, world_size = os.environ.get("RANK", ""), os.environ.get("WORLD_SIZE", "")
    if rank.isdecimal() and world_size.isdecimal() and int(rank) < int(world_size):
        return int(rank), int(world_size)
    return 0, 1


def _gather_places(shard_nodes: Callable[[], list[list[str]]]) -> tuple[list[list[str]], list[str]]:
    """Only rank 0 looks the shards up, because ranks that each did could get different answers."""
    nodes = [""] * torch.distributed.get_world_size()
    torch.distributed.all_gather_object(nodes, socket.gethostname())
    homes = [shard_nodes() if torch.distributed.get_rank() == 0 else []]
    torch.distributed.broadcast_object_list(homes, src=0)
    return homes[0], nodes


class Sampler(torch.utils.data.DistributedSampler):  # type: ignore[misc]
    """Gives each rank the same number of samples, in an order that depends only on the seed and the epoch.

    Without `rank` and `world_size`, they come from torch.distributed. If the process group exists, all ranks must
    create the sampler together. A rank gets whole shards, those of its own node first, and shuffles within `window`
    shards at a time. `nodes` names the node of each rank if there is no process group yet. With `sticky`, a rank keeps
    its samples in every epoch, which suits a cache on its node. `drop_last` evens the ranks by dropping samples, not
    repeating them. `keyed` selects the shuffle that needs no array of samples; the default depends on the dataset.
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
        window: int = 16,
        sticky: bool = False,
        keyed: bool | None = None,
    ) -> None:
        self._is_automatic = rank is None and world_size is None
        self._group = _group_ranks() if self._is_automatic else None
        if self._is_automatic:
            rank, world_size = self._group or _launcher_ranks()
        if rank is None or world_size is None or not 0 <= rank < world_size:
            raise ValueError(f"give both rank and world_size, with 0 <= rank < world_size; got {rank} and {world_size}")
        if nodes is not None and (isinstance(nodes, str) or len(nodes) != world_size):
            raise ValueError(f"nodes must name the node of each of the {world_size} ranks")
        if not 1 <= window <= 32:
            raise ValueError(f"window must be from 1 to 32 shards, not {window}")
        keyed = is_keyed(dataset) if keyed is None else keyed
        parts = sources_of(dataset) if keyed else [shards] if (shards := own_shards(dataset)) else []
        sizes = [size for part in parts for size in part.sizes] if parts else None

        def shard_nodes() -> list[list[str]]:
            return [each for part in parts for each in part.nodes()]

        homes = None
        if parts and self._group and world_size > 1:
            homes, found = _gather_places(shard_nodes)
            nodes = nodes or found
        elif parts and nodes is not None:
            homes = shard_nodes()
        sources = [len(part.sizes) for part in parts] if keyed else None
        layout = (sizes, homes, None if nodes is None else list(nodes), sources)
        self._given = Order(len(dataset), world_size, operator.index(seed), shuffle, drop_last, window, sticky, *layout)
        self._own, self._rank = self._given, rank  # for the present ranks
        self._schedule = Schedule(self._own, 0)  # of this epoch; a checkpoint may have other ranks and places
        self._reports_whole_epoch, self._epoch_before_load = False, 0
        self.dataset, self.shuffle, self.seed, self.drop_last = dataset, shuffle, seed, drop_last
        self.start = 0  # the samples that the next pass skips
        self.returned: int | None = None  # the position of trainfs's DataLoader; None before the epoch's first pass
        self.is_prepared = False  # whether the last pass came from a loader that Accelerate has rebuilt

    def _bind(self) -> Schedule:
        """Follows a process group that began after the sampler, and leaves the division to Accelerate if it divides."""
        prepared = accelerate_caller()
        is_divided = prepared is not None and prepared.processes > 1
        if not self._is_automatic:
            if is_divided and self._own.world_size > 1:
                raise ValueError(
                    "Accelerate would divide the samples of this rank among the ranks again; create the Sampler "
                    "without rank and world_size, or do not pass the loader to accelerator.prepare()"
                )
            return self._schedule
        self._group = _group_ranks() or self._group
        self._rank, world_size = (0, 1) if is_divided else self._group or _launcher_ranks()
        if world_size != self._own.world_size:
            self._own = self._given
            if world_size != self._given.world_size:
                self._own = dataclasses.replace(self._given, world_size=world_size, shard_nodes=None, rank_nodes=None)
            self._schedule, self.start = resume(self._schedule.state(self.start, None), self._own, lambda: None)
            self.returned = None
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
        """The samples of this epoch that trainfs's DataLoader has returned on this rank."""
        self._bind()
        return self.start if self.returned is None else self.returned

    @property
    def epoch(self) -> int:
        return self._schedule.epoch

    @epoch.setter
    def epoch(self, epoch: int) -> None:
        if epoch != self.epoch:
            self._schedule, self.start, self.returned = Schedule(self._own, operator.index(epoch)), 0, None

    def set_epoch(self, epoch: int) -> None:
        """The epoch of a loaded state keeps its position."""
        self.epoch = epoch

    @functools.cached_property
    def _identity(self) -> str | None:
        return identity_of(self.dataset)

    def __len__(self) -> int:
        end = self._bind().end
        return self._own.per_rank if self._reports_whole_epoch or not self.start else end - self.start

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
        return Schedule(self._own, self.epoch) if schedule.resizes and not self.start else schedule

    def state_dict(self, consumed: int = 0) -> dict[str, Any]:
        """`consumed` counts the samples of this rank in this epoch, including `start`. All ranks get the same state."""
        return self._bind().state(consumed, self._identity)

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """In the middle of an epoch, the dataset and the settings must be as they were. The ranks may differ."""
        self._bind()
        schedule, start = resume(state, self._own, lambda: self._identity)
        if is_called_by_lightning():
            self._check_lightning_finishes(schedule, start)
            self._reports_whole_epoch = True
        self._epoch_before_load = self.epoch
        self._schedule, self.start, self.returned = schedule, start, None

    def _check_lightning_finishes(self, schedule: Schedule, start: int) -> None:
        """Lightning takes the length once for all epochs, and subtracts the finished batches itself."""
        if schedule.end > self._own.per_rank:
            raise ValueError(
                f"Lightning would end the resumed epoch early on {schedule.world_size} ranks, and skip samples; "
                "resume with as many ranks as before or fewer, or from a checkpoint at the end of an epoch"
            )
        if start and (batches := lightning_batches(self)):
            needed = batches.count_for(schedule.end - start)
            if needed and batches.finished + needed > batches.count_for(self._own.per_rank):
                raise ValueError(
                    f"Lightning would end the resumed epoch early with batches of {batches.size}, and skip samples; "
                    "resume with the same batch size or a smaller one, or from a checkpoint at the end of an epoch"
                )


class Pass:
    """One pass over a sampler. It has the state that torchdata's StatefulDataLoader saves."""

    def __init__(self, sampler: Sampler) -> None:
        self._sampler = sampler
        prepared = accelerate_caller()
        sampler.is_prepared = prepared is not None
        sampler.set_epoch(max(sampler.epoch, prepared.epoch if prepared else 0, lightning_epoch()))
        self._begin()

    def _begin(self) -> None:
        sampler = self._sampler
        self._schedule = sampler._next_schedule()
        if self._schedule is not sampler._schedule:
            sampler._schedule, sampler.returned = self._schedule, None
        self.position, self.end = sampler.start, self._schedule.end
        self._has_begun = False
        is_overridden = getattr(sampler.remaining, "__func__", None) is not Sampler.remaining
        self.samples = self._overridden() if is_overridden else self._schedule.samples(sampler._rank, sampler.start)

    def _overridden(self) -> Iterator[int]:
        """It calls the subclass only at the first sample, because PyTorch also creates passes that it never uses."""
        indices = self._sampler.remaining()
        self.end = self.position + len(indices)
        yield from map(int, indices)

    def __iter__(self) -> Pass:
        return self

    def __next__(self) -> int:
        if not self._has_begun:  # set_epoch may come between iter() and the first sample
            if self._sampler._schedule is not self._schedule:
                self._begin()
            self._has_begun = True
        try:
            index = next(self.samples)
        except StopIteration:
            self.finish()
            raise
        self.position += 1
        return index

    def report(self, position: int) -> None:
        """Records what the loader has returned, unless the sampler has moved on to another epoch."""
        if self._sampler._schedule is self._schedule:
            self._sampler.returned = position

    def finish(self) -> None:
        """Makes the next pass a whole epoch, unless the sampler has moved on.

        The schedule stays, because a loader with workers gets here while its last batches can still be checkpointed.
        """
        sampler = self._sampler
        if sampler._schedule is self._schedule:
            sampler.start, sampler.returned = 0, sampler._schedule.end

    def state_dict(self) -> dict[str, Any]:
        return self._schedule.state(self.position, self._sampler._identity)

    def load_state_dict(self, state: dict[str, Any]) -> None:
        """StatefulDataLoader loads when its first pass begins, so a later epoch that was set before then counts."""
        sampler, epoch = self._sampler, self._sampler._epoch_before_load
        sampler.load_state_dict(state)
        # Lightning sets the next epoch only after the workers have taken their first batches.
        is_over = is_called_by_lightning() and sampler.start == sampler._schedule.end
        sampler.set_epoch(max(epoch, sampler.epoch + is_over, lightning_epoch()))
        self._begin()
