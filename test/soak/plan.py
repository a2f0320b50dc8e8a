"""What a seed switches on."""

import random

from . import (  # noqa: F401 (kinds)
    backup_actions,
    checkpoint_actions,
    dataset_actions,
    disk_faults,
    home_actions,
    parity,
    private_actions,
    slots,
    snapshot_actions,
    store_faults,
    streaming_actions,
    trash_actions,
    worker_actions,
)
from .actions import Action, Bench, MigrateToPool
from .base import Failure
from .bucket import actions, agent_faults, inputs_steps, results_steps, settings, shards  # noqa: F401 (kinds)
from .caching import changes  # noqa: F401 (kinds)
from .clients import Client, Mount
from .faults import Fault, KillManager
from .losses.faults import LossFault
from .steps import Step

FAMILIES = {"clients": Client, "steps": Step, "actions": Action, "faults": Fault}
KINDS = {kind.name: kind for family in FAMILIES.values() for kind in family.kinds()}
MOUNTS_MIN = 3
COVERING_SEEDS = 20
MDT_COUNTS = 1, 2, 2  # A single MDT takes its own paths through the MDS.
OST_COUNTS = 6, 6, parity.OSTS
TRASH_TIMES = "20s", "24h"  # Entries expire all the time, or only to free space.


def allowed_kinds(options):
    """The kinds that the command line leaves to the seeds, or forces on them."""
    mdts = options.mdts or max(MDT_COUNTS)
    kinds = [
        kind
        for kind in KINDS.values()
        if kind in options.forced
        or (
            kind not in options.excluded
            and (options.osts or max(OST_COUNTS)) >= kind.osts_min
            and mdts >= kind.mdts_min
            and options.mds >= kind.mdss_min
        )
    ]
    if any("bucket" in kind.needs and (kind in options.forced or issubclass(kind, Action)) for kind in kinds):
        return kinds
    return [kind for kind in kinds if "bucket" not in kind.needs]


class Plan:
    def __init__(self, seed, options):
        self.seed, self.seconds = seed, options.seconds
        self.mdss = options.mds
        self.trash = self.random("trash").choice(TRASH_TIMES)
        allowed = allowed_kinds(options)
        plain = [kind for kind in allowed if "bucket" not in kind.needs]
        if seed % 2 and options.forced <= set(plain):  # Odd seeds do not pay for an S3 server.
            allowed = plain
        # The load goes on until these have completed. Consecutive seeds thus cover all actions and faults.
        self.required = set(options.forced)
        for family in (Fault, Action):
            if kinds := [kind for kind in plain if issubclass(kind, family) and not issubclass(kind, LossFault)]:
                turns = min(len(kinds), COVERING_SEEDS)
                self.required.update(kind for at, kind in enumerate(kinds) if at * turns // len(kinds) == seed % turns)
            if kinds := [kind for kind in allowed if issubclass(kind, family) and kind not in plain]:
                self.required.add(kinds[seed // 2 % len(kinds)])
        if kinds := [kind for kind in plain if issubclass(kind, LossFault)]:
            self.required.add(kinds[(seed + seed // 1000) % len(kinds)])  # Each meets odd and even seeds.
        drawn = self.random("mdts").choice(MDT_COUNTS)
        self.mdts = options.mdts or max([drawn, *(kind.mdts_min for kind in self.required)])
        drawn = self.random("osts").choice(OST_COUNTS)
        self.osts = options.osts or max([drawn, *(kind.osts_min for kind in self.required)])
        allowed = [kind for kind in allowed if self.mdts >= kind.mdts_min and self.osts >= kind.osts_min]
        self.kinds = self.required | {kind for kind in allowed if self.random(kind.name).random() < kind.share}
        self._protect_single_copies(options.forced, allowed)
        spare = [kind for kind in Mount.kinds() if kind in allowed and kind not in self.kinds]
        self.random("mounts").shuffle(spare)
        self.kinds.update(spare[: max(0, MOUNTS_MIN - len(self.enabled(Mount)))])

    def _protect_single_copies(self, forced, allowed):
        destructive = {kind for kind in Fault.kinds() if kind.destroys_data}
        if MigrateToPool in allowed and KillManager in self.required:  # The manager moves the single copies.
            self.required.add(MigrateToPool)
            self.kinds.add(MigrateToPool)
        self._separate(MigrateToPool, destructive, forced)
        # After these faults, the single copies of its probes would need an operator.
        self._separate(Bench, {*store_faults.OstFault.kinds(), store_faults.TwoBadDisks}, forced)

    def _separate(self, action, faults, forced):
        if action in forced and (names := sorted(kind.name for kind in faults & forced)):
            raise Failure(f"{action.name} writes single copies, so it cannot be combined with {', '.join(names)}")
        if action in self.kinds:
            dropped = {action} if faults & self.required and action not in forced else faults
            self.kinds -= dropped
            self.required -= dropped

    def random(self, purpose):
        """Each purpose has its own sequence, so that switching one kind off leaves the other choices as they are."""
        return random.Random(f"{self.seed} {purpose}")

    def enabled(self, family):
        return [kind for kind in family.kinds() if kind in self.kinds]

    def needs(self, what):
        return any(what in kind.needs for kind in self.kinds)

    def __str__(self):
        names = (kind.name for family in (Client, Action, Fault) for kind in self.enabled(family))
        return " ".join((f"mdts={self.mdts}", f"osts={self.osts}", f"trash={self.trash}", *names))
