"""An epoch whose number of ranks can change, and its saved state (docs/formats/loader-state.md). Pure.

A position counts the samples that each rank has read in the epoch. It continues across changes of the number of ranks.
"""

from __future__ import annotations

import contextlib
import dataclasses
import functools
import json
import operator
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any

import numpy

from ._blocks import BlockPlan, FullPlan
from ._keyed import KeyedPlan, pieces
from ._ordering import ArrayPlan, Blocks, Order, Plan, Window

STATE_VERSION = 3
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

    def windows_at(self, rank: int, position: int) -> list[Window]:
        offsets = self._split.own_samples(rank, numpy.arange(position, min(position + 1, self.own_count(rank))))
        for earlier, _ in pieces(self._starts, offsets):
            return self._earlier.windows_at(earlier, int(offsets[0] - self._starts[earlier]) + self._consumed)
        return []

    def _samples(self, offsets: Any) -> Any:
        samples = numpy.empty_like(offsets)
        for rank, inside in pieces(self._starts, offsets):
            samples[inside] = self._earlier.own_samples(rank, offsets[inside] - self._starts[rank] + self._consumed)
        return samples


def _first_plan(order: Order, epoch: int) -> Plan:
    if order.blocks is None:
        return (ArrayPlan if order.sources is None else KeyedPlan)(order, epoch)
    return BlockPlan(order, epoch, order.blocks) if order.blocks.window else FullPlan(order, epoch)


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
        return self.first + self.plan.order.per_rank

    @functools.cached_property
    def plan(self) -> Plan:
        plan, first = _first_plan(self.order, self.epoch), 0
        for resize in self.resizes:
            plan, first = _RestPlan(plan, resize.consumed - first, resize), resize.consumed
        return plan

    def samples(self, rank: int, start: int) -> Iterator[int]:
        """Yields the samples of a rank from position `start` on."""
        for at in range(start, self.end, _CHUNK):
            yield from self.plan.take(rank, numpy.arange(at, min(at + _CHUNK, self.end)) - self.first).tolist()

    def window_samples(self) -> list[int]:
        """Returns the length of each source's windows, or nothing for an order of whole shards."""
        return [self.order.blocks.window] if self.order.blocks else []

    def whole(self, own: Order, epoch: int, is_unread: bool = False) -> Schedule:
        """Returns a whole epoch for the ranks of `own`. `is_unread`: they have read nothing of this schedule."""
        return Schedule(own, epoch)

    def resized(self, consumed: int, own: Order) -> Schedule:
        """The ranks of `own` take over at a position."""
        saved = self
        if saved.world_size != own.world_size and saved.first == consumed:  # the last ranks have read nothing
            saved = Schedule(saved.order, saved.epoch, saved.resizes[:-1])
        if saved.world_size == own.world_size:
            return saved
        if len(saved.resizes) >= _RESIZES_MAX:
            raise ValueError(f"the number of ranks has changed {_RESIZES_MAX} times in a pass; use {saved.world_size}")
        return Schedule(saved.order, saved.epoch, (*saved.resizes, Resize(consumed, own.world_size, own.rank_nodes)))

    def details(self) -> dict[str, Any]:
        """What varies in shape. It is saved as one string, because torch.distributed.checkpoint needs fixed keys."""
        return {"window": self.order.window, "blocks": self.order.blocks, "resizes": [*map(vars, self.resizes)]}

    @functools.cached_property
    def _details_text(self) -> str:
        return json.dumps(self.details(), separators=(",", ":"))

    @functools.cached_property
    def _restarted(self) -> Schedule:
        return self.whole(self.order, self.epoch)

    def state(self, consumed: int, identity: str | None) -> dict[str, Any]:
        """It has the lowest version that can hold it, and the keys that a new loader has had in each release."""
        if consumed < 0 or 0 < consumed < self.first:
            raise ValueError(f"consumed={consumed} is too small: it must include the {self.first} of the loaded state")
        if self.resizes and not consumed:
            return self._restarted.state(0, identity)
        order = order_fields(self.order)
        del order["blocks"]
        state = {"version": 1, "epoch": self.epoch, "consumed": consumed, "order": order, "dataset": identity}
        if has_details := bool(self.resizes or self.window_samples()):
            state["version"], order["window"] = STATE_VERSION, self._details_text
        if self.order.sources is None:
            del order["sources"]
            return state
        return {**state, "resizes": None} if has_details else {**state, "version": 2, "resizes": []}


def order_fields(order: Order) -> dict[str, Any]:
    return {field.name: getattr(order, field.name) for field in dataclasses.fields(Order)}


def order_from(fields: Mapping[str, Any]) -> Order:
    blocks = Blocks(*map(operator.index, fields["blocks"])) if fields.get("blocks") else None
    order = Order(**{**fields, "blocks": blocks})
    if blocks and (min(blocks) < 0 or (blocks.window and not blocks.shards)):
        raise ValueError(str(blocks))
    return order


@contextlib.contextmanager
def parsing() -> Iterator[None]:
    try:
        yield
    except (AttributeError, KeyError, TypeError, ValueError) as error:
        raise ValueError(f"this is not a state of trainfs's Sampler ({error!r}); load what state_dict() gave") from None


def parse(state: Mapping[str, Any]) -> tuple[Schedule, int, Mapping[str, Any]]:
    """Returns the schedule, the position and the details."""
    version = state.get("version")
    if isinstance(version, int) and version > STATE_VERSION:
        raise ValueError(f"the sampler's state has version {version}; use a newer trainfs package")
    with parsing():
        fields = state["order"]
        if version == STATE_VERSION:
            details = json.loads(fields["window"])
            fields = {**fields, "window": details["window"], "blocks": details["blocks"]}
        else:
            details = {"resizes": state["resizes"] if version != 1 else ()}
        resizes = tuple(Resize(**each) for each in details["resizes"])
        saved = Schedule(order_from(fields), operator.index(state["epoch"]), resizes)
        consumed = operator.index(state["consumed"])
        positions = [0, *(resize.consumed for resize in resizes), consumed]
        ranks = [saved.order.world_size, *(resize.world_size for resize in resizes)]
        if positions != sorted(positions) or min(ranks) < 1:
            raise ValueError(f"positions {positions} with {ranks} ranks")
    return saved, consumed, details


def differences(saved: Order, own: Order) -> list[str]:
    return [name for name in _SETTINGS if getattr(saved, name) != getattr(own, name)]


def _layout_differences(saved: Order, own: Order) -> list[str]:
    if saved.samples != own.samples:
        return ["dataset"]
    if (saved.sources is None) != (own.sources is None):
        return ["keyed"]
    if any(list(getattr(saved, name) or ()) != list(getattr(own, name) or ()) for name in ("shard_sizes", "sources")):
        return ["dataset"]
    return differences(saved, own) or ["window"] * ((saved.blocks is None) != (own.blocks is None))


def refusal(changed: list[str], epoch: int) -> ValueError:
    return ValueError(
        f"cannot resume in mid-epoch with another {', '.join(changed)}; use the same as when the state was saved, "
        f"or do not load it and begin the next epoch with set_epoch({epoch + 1})"
    )


def check_has_samples(own: Order, consumed: int) -> None:
    if consumed and not own.per_rank:  # a later state could not tell the end of the epoch from its beginning
        raise ValueError(
            f"with drop_last, {own.world_size} ranks get none of the {own.samples} samples; resume on fewer ranks"
        )


def resume(state: Mapping[str, Any], own: Order, identity: Callable[[], str | None]) -> tuple[Schedule, int]:
    """Returns the schedule and the position with which the ranks of `own` continue from a state."""
    saved, consumed, details = parse(state)
    check_has_samples(own, consumed)
    if consumed == 0 or consumed >= (details["end"] if "mix" in details else saved.end):
        return Schedule(own, saved.epoch), own.per_rank if consumed else 0
    is_other_dataset = state.get("dataset") is not None and state["dataset"] != identity()
    if changed := ["dataset"] if is_other_dataset else _layout_differences(saved.order, own):
        raise refusal(["dataset or window"] if "mix" in details else changed, saved.epoch)
    return saved.resized(consumed, own), consumed
