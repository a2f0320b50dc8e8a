"""Decides which epoch a call of set_epoch() means, and notices when an order is about to be repeated."""

from __future__ import annotations

import collections
import warnings

_LOOKS_MAX = (
    2  # passes of an epoch that may begin without a warning, unless one of them is known to be more than a look
)


class Epochs:
    def __init__(self) -> None:
        self._passes: collections.Counter[int] = collections.Counter()  # by epoch
        self._loaded: int | None = None  # the epoch of the last loaded state
        self._has_position = False  # going back would lose the position of that state
        self._behind: int | None = None  # the last number of a caller that counts from before that state
        self._ignores_counts = False
        self.is_chosen = False  # the program has set the epoch since the last pass began

    def note_load(self, epoch: int, is_caller_restored: bool) -> None:
        self._passes.clear()
        self._loaded, self._behind = None if is_caller_restored else epoch, None
        self._has_position = self._ignores_counts = not is_caller_restored

    def chosen(self, epoch: int, present: int, is_finished: bool) -> int:
        """A caller that begins again at epoch 0 after a resume gets the loaded epoch, and then the following ones."""
        self.is_chosen = True
        if epoch > present:
            return epoch
        if self._behind is not None:
            is_next = epoch == self._behind + 1 and (is_finished or epoch < present)
            if is_next or epoch < present:
                self._behind = epoch
            return present + (is_next and self.has_begun(present))
        if epoch == present or not self._has_position or present != self._loaded:
            return epoch
        self._behind = epoch
        warnings.warn(
            f"set_epoch({epoch}) came after a state of epoch {present} was loaded, so the loader continues that epoch; "
            f"begin the loop at loader.sampler.epoch, or write loader.sampler.epoch = {epoch} to go back",
            stacklevel=3,
        )
        return present

    def counted(self, count: int, present: int, is_finished: bool) -> int:
        """Fabric and Accelerate count the passes of this process. A loaded state and the program know better."""
        if self.is_chosen:
            self._ignores_counts |= count != present
            return present
        return present + is_finished if self._ignores_counts else count

    def note_forced(self) -> None:
        self._loaded, self._behind, self.is_chosen = None, None, True

    def has_begun(self, epoch: int) -> bool:
        return epoch in self._passes

    def begin_pass(self, epoch: int) -> bool:
        """Returns whether the pass repeats an order."""
        self.is_chosen = False
        self._passes[epoch] += 1
        return self._passes[epoch] > _LOOKS_MAX or (self._loaded is not None and epoch < self._loaded)

    def note_read(self, epoch: int, is_finished: bool) -> None:
        self._passes[epoch] = max(self._passes[epoch], _LOOKS_MAX)
        self._has_position &= not is_finished
