"""An epoch whose number of ranks can change, and its saved state (docs/formats/loader-state.md). Pure.

A position counts the samples that each rank has read in the epoch. It continues across changes of the number of ranks.
"""

from __future__ import annotations

import dataclasses
import functools
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

import numpy

from ._keyed import KeyedPlan, pieces
from ._ordering import ArrayPlan, Order, Plan

STATE_VERSION = 2
_RESIZES_MAX = 200  # in one epoch; each adds a level of recursion and the names of its nodes
_CHUNK = 1 << 14  # the positions that are computed at once
_SETTINGS = ("seed", "shuffle", "drop_last", "window", "sticky")


@dataclasses.dataclass(frozen=True)
class Resize:
    consumed: int  # the position at which these ranks took over
    world_size: int
    rank_nodes: Sequence[str] | None


class _RestPlan(Plan):
    """Deals what the ranks of an earlier plan have not read. The rest of each is like a shard on that rank's node."""

    def __init__(self, earlier: Plan, consumed: int, resize: Resize) -> None:
        old = earlier.order
        sizes = [max(earlier.own_count(rank) - consumed, 0) for rank in range(old.world_size)]
        homes = None if old.rank_nodes is None else [[node] for node in old.rank_nodes]
        layout = (sizes, homes, resize.rank_nodes, [len(sizes)])
        super().__init__(Order(sum(sizes), resize.world_size, 0, False, old.drop_last, 1, False, *layout), 0)
        self._earlier, self._consumed = earlier, consumed
        self._split, self._starts = KeyedPlan(self.order, 0), numpy.cumsum([0, *sizes])

    def own_samples(self, rank: int, positions: Any) -> Any:
        return self._samples(self._split.own_samples(rank, positions))

    def take(self, rank: int, positions: Any) -> Any:
        return self._samples(self._split.take(rank, positions))

    def _samples(self, offsets: Any) -> Any:
        samples = numpy.empty_like(offsets)
        for rank, inside in pieces(self._starts, offsets):
            samples[inside] = self._earlier.own_samples(rank, offsets[inside] - self._starts[rank] + self._consumed)
        return samples


@dataclasses.dataclass(frozen=True)
class Schedule:
    order: Order  # with which the epoch began
    epoch: int
    resizes: tuple[Resize, ...] = ()

    @property
    def world_size(self) -> int:
        return self.resizes[-1].world_size if self.resizes else self.order.world_size

    @property
    def first(self) -> int:
        """The position at which the present ranks took over."""
        return self.resizes[-1].consumed if self.resizes else 0

    @property
    def end(self) -> int:
        return self.first + self._plan.order.per_rank

    @functools.cached_property
    def _plan(self) -> Plan:
        plan: Plan = (ArrayPlan if self.order.sources is None else KeyedPlan)(self.order, self.epoch)
        first = 0
        for resize in self.resizes:
            plan, first = _RestPlan(plan, resize.consumed - first, resize), resize.consumed
        return plan

    def samples(self, rank: int, start: int) -> Iterator[int]:
        """Yields the samples of a rank from position `start` on."""
        for at in range(start, self.end, _CHUNK):
            yield from self._plan.take(rank, numpy.arange(at, min(at + _CHUNK, self.end)) - self.first).tolist()

    def state(self, consumed: int, identity: str | None) -> dict[str, Any]:
        """It has version 1, which release 0.2.0 reads, unless that release would continue with other samples."""
        if consumed < 0 or 0 < consumed < self.first:
            raise ValueError(f"consumed={consumed} is too small: it must include the {self.first} of the loaded state")
        order = {field.name: getattr(self.order, field.name) for field in dataclasses.fields(Order)}
        state = {"version": 1, "epoch": self.epoch, "consumed": consumed, "order": order, "dataset": identity}
        resizes = [dict(vars(resize)) for resize in self.resizes if consumed]
        if self.order.sources is None and not resizes:
            del order["sources"]
            return state
        return {**state, "version": STATE_VERSION, "resizes": resizes}


def _parse(state: Mapping[str, Any]) -> tuple[Schedule, int]:
    version = state.get("version")
    if isinstance(version, int) and version > STATE_VERSION:
        raise ValueError(f"the sampler's state has version {version}; use a newer trainfs package")
    try:
        resizes = tuple(Resize(**each) for each in (state["resizes"] if version != 1 else ()))
        saved, consumed = Schedule(Order(**state["order"]), state["epoch"], resizes), state["consumed"]
        positions = [0, *(resize.consumed for resize in resizes), consumed]
        ranks = [saved.order.world_size, *(resize.world_size for resize in resizes)]
        if positions != sorted(positions) or min(ranks) < 1:
            raise ValueError(f"positions {positions} with {ranks} ranks")
    except (KeyError, TypeError, ValueError) as error:
        raise ValueError(f"this is not a state of trainfs's Sampler ({error!r}); load what state_dict() gave") from None
    return saved, consumed


def _differences(saved: Order, own: Order) -> list[str]:
    if saved.samples != own.samples:
        return ["dataset"]
    if (saved.sources is None) != (own.sources is None):
        return ["keyed"]
    if any(list(getattr(saved, name) or ()) != list(getattr(own, name) or ()) for name in ("shard_sizes", "sources")):
        return ["dataset"]
    return [name for name in _SETTINGS if getattr(saved, name) != getattr(own, name)]


def resume(state: Mapping[str, Any], own: Order, identity: Callable[[], str | None]) -> tuple[Schedule, int]:
    """Returns the schedule and the position with which the ranks of `own` continue from a state."""
    saved, consumed = _parse(state)
    if consumed and not own.per_rank:  # a later state could not tell the end of the epoch from its beginning
        raise ValueError(
            f"with drop_last, {own.world_size} ranks get none of the {own.samples} samples; resume on fewer ranks"
        )
    if consumed == 0 or consumed >= saved.end:
        return Schedule(own, saved.epoch), own.per_rank if consumed else 0
    is_other_dataset = state.get("dataset") is not None and state["dataset"] != identity()
    if changed := ["dataset"] if is_other_dataset else _differences(saved.order, own):
        raise ValueError(
            f"cannot resume in mid-epoch with another {', '.join(changed)}; use the same as when the state was saved, "
            f"or do not load it and begin the next epoch with set_epoch({saved.epoch + 1})"
        )
    if saved.world_size != own.world_size and saved.first == consumed:  # the last ranks have read nothing
        saved = Schedule(saved.order, saved.epoch, saved.resizes[:-1])
    if saved.world_size == own.world_size:
        return saved, consumed
    if len(saved.resizes) >= _RESIZES_MAX:
        raise ValueError(f"the number of ranks has changed {_RESIZES_MAX} times in this epoch; use {saved.world_size}")
    resize = Resize(consumed, own.world_size, own.rank_nodes)
    return Schedule(saved.order, saved.epoch, (*saved.resizes, resize)), consumed
