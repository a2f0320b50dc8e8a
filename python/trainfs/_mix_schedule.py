"""The epochs of a mix. Each dataset is a stream of whole passes, which goes on across epochs and resumes. Pure.

Saved states depend on these orders, so they must never change.
"""

from __future__ import annotations

import dataclasses
import functools
import itertools
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, NamedTuple

import numpy

from ._keyed import interleave, taken_before
from ._mixing import divide, first_indices
from ._ordering import FULL_SHUFFLE, Order, Plan, Window
from ._schedule import (
    Resize,
    Schedule,
    check_has_samples,
    differences,
    order_fields,
    order_from,
    parse,
    parsing,
    refusal,
)

_PASS_SAMPLES_MIN = 64  # for each rank; shorter passes come too often to deal shards for each


@dataclasses.dataclass(frozen=True)
class MixOrder(Order):
    parts: Sequence[Order] = ()  # of one pass over each dataset
    counts: Sequence[int] = ()  # the share of each dataset in an epoch
    identities: Sequence[str | None] = ()

    def without_places(self, world_size: int) -> Order:
        parts = [part.without_places(world_size) for part in self.parts]
        return dataclasses.replace(self, world_size=world_size, rank_nodes=None, parts=parts)


def _pass(order: Order, number: int) -> Schedule:
    if order.samples < _PASS_SAMPLES_MIN * order.world_size:
        order = dataclasses.replace(order, blocks=FULL_SHUFFLE, sticky=False)
    return Schedule(order, number)


class _Piece(NamedTuple):
    """The positions of a stream that belong to one pass, or to its owed samples."""

    number: int  # -1: the owed samples; 0: the current pass
    start: int
    end: int
    drawn: int  # from the pass before `start`


@dataclasses.dataclass(frozen=True)
class _Stream:
    """What is still to come of one dataset: the owed samples, the rest of the current pass, and further passes.

    The draws of a pass take turns among its ranks' orders, so draw d is position d // ranks of rank d % ranks.
    """

    order: Order  # of the further passes
    current: Schedule
    drawn: int = 0  # since the last resize of the current pass
    owed: Sequence[int] = ()  # what the ranks that were behind at a resume had not read

    @property
    def _left(self) -> int:
        return self.current.plan.order.samples - self.drawn

    @functools.cached_property
    def _further(self) -> Any:
        return functools.lru_cache(2)(functools.partial(_pass, self.order))

    def __getstate__(self) -> dict[str, Any]:
        return {name: value for name, value in vars(self).items() if name != "_further"}

    def _schedule(self, piece: _Piece) -> Schedule:
        return self._further(self.current.epoch + piece.number) if piece.number > 0 else self.current

    def _piece_at(self, position: int) -> _Piece:
        owed, length = len(self.owed), self.order.samples
        if position < owed:
            return _Piece(-1, 0, owed, 0)
        if position < owed + self._left:
            return _Piece(0, owed, owed + self._left, self.drawn)
        passes, rest = divmod(position - owed - self._left, length)
        return _Piece(passes + 1, position - rest, position - rest + length, 0)

    def _pieces(self, positions: Any) -> Iterator[tuple[_Piece, slice]]:
        """The positions are sorted."""
        at = 0
        while at < len(positions):
            piece = self._piece_at(int(positions[at]))
            yield piece, slice(at, at := int(positions.searchsorted(piece.end)))

    def exchanged(self, positions: Any, ranks: Any, end: int) -> Any:
        """The ranks exchange their positions within each whole turn before `end`, so that each reads its own blocks."""
        turn, result = self.order.world_size, positions.copy()
        for piece, inside in self._pieces(positions):
            starts = positions[inside] - (positions[inside] - piece.start) % turn
            own = starts + (ranks[inside] - piece.drawn) % turn
            result[inside] = numpy.where(starts + turn <= min(piece.end, end), own, positions[inside])
        return result

    def samples(self, positions: Any) -> Any:
        samples = numpy.empty_like(positions)
        for piece, inside in self._pieces(positions):
            if piece.number < 0:
                samples[inside] = numpy.array(self.owed)[positions[inside]]
                continue
            turns, ranks = numpy.divmod(positions[inside] - piece.start + piece.drawn, self.order.world_size)
            for rank in numpy.unique(ranks).tolist():
                samples[inside][ranks == rank] = self._schedule(piece).plan.own_samples(rank, turns[ranks == rank])
        return samples

    def windows_at(self, rank: int, position: int) -> list[Window]:
        piece = self._piece_at(position := max(position, len(self.owed)))
        turn = (position - piece.start + piece.drawn) // self.order.world_size
        return self._schedule(piece).plan.windows_at(rank, turn)

    def after(self, count: int) -> _Stream:
        if count <= len(self.owed):
            return dataclasses.replace(self, owed=self.owed[count:])
        piece = self._piece_at(count)
        return _Stream(self.order, self._schedule(piece), count - piece.start + piece.drawn)

    def without(self, start: int, read: Any) -> _Stream:
        """Leaves out the positions before `start`, and those in `read`. The pass then stands at the end of a turn."""
        end = max(start, int(read.max(initial=-1)) + 1, len(self.owed))
        later = self.after(end)
        end += min(-later.drawn % self.order.world_size, later._left)
        owed = self.samples(numpy.setdiff1d(numpy.arange(start, end), read)).tolist()
        return dataclasses.replace(self.after(end), owed=owed)

    def following(self, order: Order) -> _Stream:
        """Continues on the ranks of `order`."""
        current, drawn = self.current, self.drawn
        if not drawn and not current.resizes:
            current = _pass(order, current.epoch)
        elif current.world_size != order.world_size:
            assert drawn % current.world_size == 0
            consumed = current.first + drawn // current.world_size
            current = current.resized(consumed, order)
            drawn = (consumed - current.first) * order.world_size
        return _Stream(order, current, drawn, self.owed)


class _MixPlan(Plan):
    """Takes `counts` samples from the streams. The ranks take turns at all of them, laid end to end."""

    def __init__(self, order: MixOrder, epoch: int, streams: Sequence[_Stream], counts: Sequence[int]) -> None:
        super().__init__(dataclasses.replace(order, samples=sum(counts)), epoch)
        self._streams, self._counts, self._starts = streams, counts, [0, *itertools.accumulate(counts)]
        self._indices = first_indices(order.counts, [part.samples for part in order.parts])

    def _shares(self, rank: int) -> list[range]:
        """The rank's positions in each stream."""
        ranks = self.order.world_size
        return [range((rank - start) % ranks, count, ranks) for start, count in zip(self._starts, self._counts)]

    def _taken(self, rank: int, position: int) -> list[int]:
        return taken_before(self, rank, [*map(len, self._shares(rank))], min(position, self.own_count(rank)))

    def own_samples(self, rank: int, positions: Any) -> Any:
        positions, places = numpy.unique(positions, return_inverse=True)
        shares, samples = self._shares(rank), numpy.empty_like(positions)
        for source, slots, turns in interleave(self, rank, [*map(len, shares)], positions):
            stream, share = self._streams[source], shares[source]
            own = stream.exchanged(share.start + turns * share.step, numpy.full(len(turns), rank), share.stop)
            samples[slots] = self._indices[source] + stream.samples(own)
        return samples[places]

    def windows_at(self, rank: int, position: int) -> list[Window]:
        return [
            window._replace(source=source)
            for source, (share, taken) in enumerate(zip(self._shares(rank), self._taken(rank, position)))
            if taken < len(share)
            for window in self._streams[source].windows_at(rank, share[taken])
        ]

    def rest(self, position: int) -> tuple[list[_Stream], list[int]]:
        """Returns the streams once all ranks are at the position, and how many samples each has given."""
        turn, streams = self.order.world_size, []
        taken = numpy.array([self._taken(rank, position) for rank in range(turn)], dtype=numpy.int64).T
        for stream, start, count, by_rank in zip(self._streams, self._starts, self._counts, taken):
            # An exchange moves a position by less than a turn.
            least = int(by_rank.min())
            near = numpy.arange(max(least - 2, 0) * turn, int(by_rank.max()) * turn)
            near = near[near // turn < by_rank[(near + start) % turn]]
            read = stream.exchanged(near, (near + start) % turn, count)
            streams.append(stream.without(max(least - 1, 0) * turn, read))
        return streams, taken.sum(axis=1).tolist()


@dataclasses.dataclass(frozen=True)
class MixSchedule(Schedule):
    """An epoch, or its rest after the last change of ranks, weights or length. `resizes` has only that change."""

    order: MixOrder
    streams: Sequence[_Stream] = ()
    counts: Sequence[int] = ()  # what this schedule takes from each stream
    done: int = 0  # the samples that all ranks together had read in the epoch before

    @classmethod
    def begin(cls, order: MixOrder, epoch: int) -> MixSchedule:
        streams = [_new_stream(part).after(epoch % (1 << 64) * count) for part, count in zip(order.parts, order.counts)]
        return cls(order, epoch, (), streams, order.counts)

    @functools.cached_property
    def plan(self) -> _MixPlan:
        return _MixPlan(self.order, self.epoch, self.streams, self.counts)

    def window_samples(self) -> list[int]:
        orders = ((stream.order, stream.current.order) for stream in self.streams)
        return [max((order.blocks or FULL_SHUFFLE).window for order in pair) for pair in orders]

    def whole(self, own: Order, epoch: int, is_unread: bool = False) -> Schedule:
        assert isinstance(own, MixOrder)
        if epoch < self.epoch or self.epoch < 0:
            return self.begin(own, epoch)
        streams, is_passed = [], epoch > self.epoch and not (is_unread and self.resizes)
        for stream, count, part, share in zip(self.streams, self.counts, own.parts, own.counts):
            streams.append(
                stream.after(count * is_passed).following(part).after(max(epoch - self.epoch - 1, 0) * share)
            )
        return MixSchedule(own, epoch, (), streams, own.counts)

    def details(self) -> dict[str, Any]:
        order = self.order
        datasets = [
            {
                "identity": order.identities[number],
                "share": order.counts[number],
                "count": self.counts[number],
                "order": order_fields(stream.order),
                "pass": stream.current.epoch,
                "pass_order": None if stream.current.order == stream.order else order_fields(stream.current.order),
                "resizes": [*map(vars, stream.current.resizes)],
                "drawn": stream.drawn,
                "owed": stream.owed,
            }
            for number, stream in enumerate(self.streams)
        ]
        return {**super().details(), "done": self.done, "end": self.end, "mix": datasets}


def _new_stream(order: Order) -> _Stream:
    return _Stream(order, _pass(order, 0))


def _stream_from(fields: Mapping[str, Any]) -> _Stream:
    order, resizes = order_from(fields["order"]), tuple(Resize(**each) for each in fields["resizes"])
    current = Schedule(order_from(fields["pass_order"]) if fields["pass_order"] else order, fields["pass"], resizes)
    if not 0 <= fields["drawn"] <= current.plan.order.samples or fields["count"] < 0:
        raise ValueError(f"{fields['drawn']} samples drawn, and {fields['count']} to come")
    return _Stream(order, current, fields["drawn"], fields["owed"])


def _matches(saved: MixOrder, own: MixOrder) -> list[int | None]:
    """Returns for each dataset its number in the saved mix."""

    def names(order: MixOrder) -> list[object]:
        return [(identity, part.samples) for identity, part in zip(order.identities, order.parts)]

    unmatched, numbers = names(saved), []
    for name in names(own):
        numbers.append(number := unmatched.index(name) if name in unmatched else None)
        if number is not None:
            unmatched[number] = None
    return numbers


def resume_mix(state: Mapping[str, Any], own: MixOrder) -> tuple[Schedule, int]:
    """Returns the schedule and the position with which the ranks of `own` continue from a state."""
    base, consumed, details = parse(state)
    check_has_samples(own, consumed)
    if "mix" not in details:
        if 0 < consumed < base.end:
            raise refusal(["dataset"], base.epoch)
        return MixSchedule.begin(own, base.epoch), own.per_rank if consumed else 0
    with parsing():
        streams = [*map(_stream_from, details["mix"])]
        identities, shares, counts = ([each[key] for each in details["mix"]] for key in ("identity", "share", "count"))
        parts = [stream.order for stream in streams]
        order = MixOrder(**order_fields(base.order), parts=parts, counts=shares, identities=identities)
        saved = MixSchedule(order, base.epoch, base.resizes, streams, counts, details["done"])
    consumed, numbers = min(consumed, saved.end), _matches(order, own)
    changed = differences(order, own)
    if set(range(len(streams))) - set(numbers):
        changed.append("dataset (to leave one out of a mix, give it the weight 0)")
    if changed and 0 < consumed < saved.end:
        raise refusal(changed, saved.epoch)
    is_same_mix = numbers == [*range(len(streams))] and shares == list(own.counts)
    if is_same_mix and order.world_size == own.world_size and not changed:
        return saved, consumed

    rest, taken = saved.plan.rest(consumed - saved.first)
    streams = [_new_stream(part) if at is None else rest[at].following(part) for at, part in zip(numbers, own.parts)]
    done = saved.done + sum(taken)
    if not consumed:
        return MixSchedule(own, saved.epoch, (), streams, own.counts), 0
    if done >= own.samples or (consumed == saved.end and own.samples <= order.samples):
        consumed, counts = own.per_rank, [0] * len(streams)
    elif is_same_mix:
        counts = [count - each for count, each in zip(counts, taken)]
    else:
        counts = divide(own.counts, own.samples - done)
    return MixSchedule(own, saved.epoch, (Resize(consumed, own.world_size, None),), streams, counts, done), consumed
