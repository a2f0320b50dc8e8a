"""Decides which epoch a call of set_epoch() means, and notices when an order is about to be repeated."""

from __future__ import annotations

import enum
import warnings

_LOOKS_MAX = 2  # in one epoch; further passes repeat its order, however short they are


class Use(enum.IntEnum):
    """How much the process has read of the present epoch."""

    LOOKS = 0  # at most one batch in each pass
    UNKNOWN = 1  # another package's loader has begun a pass
    PART = 2
    ALL = 3


class Epochs:
    def __init__(self) -> None:
        self.present, self.use, self.passes = 0, Use.LOOKS, 0
        self.is_chosen = False  # the program has set the epoch since the last pass began
        self._read: set[int] = set()
        self._loaded: int | None = None  # the epoch of the last loaded state
        self._has_position = False  # leaving the epoch would lose the position of that state
        self._behind: int | None = None  # the last number of a caller that counts from before that state
        self._count: int | None = None  # the last number of a framework that counts its passes

    def note_move(self, epoch: int) -> None:
        self.present, self.use, self.passes, self._has_position = epoch, Use.LOOKS, 0, False

    def note_load(self, epoch: int, is_at_end: bool, is_caller_restored: bool) -> None:
        self.note_move(epoch)
        self.use, self._read, self._behind = Use.ALL if is_at_end else Use.LOOKS, set(), None
        self._loaded, self._has_position = None if is_caller_restored else epoch, not is_caller_restored

    def note_forced(self) -> None:
        self._loaded, self._behind, self.is_chosen = None, None, True

    def note_use(self, use: Use) -> None:
        self.use = max(self.use, use)
        self._has_position &= use != Use.ALL
        if use >= Use.PART:
            self._read.add(self.present)

    def begin_pass(self, use: Use) -> bool:
        """Returns whether the pass repeats an order."""
        self.is_chosen = False
        self.passes += 1
        self.note_use(use)
        is_before_state = self._loaded is not None and self.present < self._loaded
        return self.present in self._read or self.passes > _LOOKS_MAX or is_before_state

    def _following(self) -> int:
        """Returns the epoch for a caller that means the next one, but may only have looked into this one."""
        if self.use < (Use.PART if self._has_position else Use.UNKNOWN) and self.passes <= _LOOKS_MAX:
            return self.present
        if self._has_position and self.use != Use.ALL:
            warnings.warn(
                f"the loader leaves the rest of the resumed epoch {self.present} unread; to read it, keep one "
                f"iterator, or call set_epoch({self.present}) before the loop",
                stacklevel=4,
            )
        return self.present + 1

    def chosen(self, epoch: int) -> int:
        """A caller that begins again at epoch 0 after a resume gets the loaded epoch, and then the following ones."""
        self.is_chosen = True
        if epoch > self.present:
            return epoch
        if self._behind is not None:
            is_next = epoch == self._behind + 1
            if is_next or epoch < self.present:
                self._behind = epoch
            return self._following() if is_next and self.passes else self.present
        if epoch == self.present or not self._has_position:
            return epoch
        self._behind = epoch
        warnings.warn(
            f"set_epoch({epoch}) came with a state of epoch {self.present}, so the loader continues that epoch; "
            f"begin the loop at loader.sampler.epoch, or write loader.sampler.epoch = {epoch} to go back",
            stacklevel=3,
        )
        return self.present

    def counted(self, count: int) -> int:
        """Fabric and Accelerate count the passes of this process, so only a change of their number has a meaning."""
        is_next = self._count not in (None, count) or (self._has_position and self.use == Use.ALL)
        self._count = count
        return self._following() if is_next and not self.is_chosen else self.present
