"""What a sampler learns from torch.distributed and its launcher."""

from __future__ import annotations

import collections
import os
import socket
import warnings
from collections.abc import Callable

import torch.distributed
import torch.utils.data

_samplers: collections.Counter[tuple[int, int]] = collections.Counter()


def group_ranks() -> tuple[int, int] | None:
    if torch.distributed.is_available() and torch.distributed.is_initialized():
        return torch.distributed.get_rank(), torch.distributed.get_world_size()
    return None


def launcher_ranks() -> tuple[int, int]:
    """What torchrun has announced for a process group that does not exist yet."""
    rank, world_size = os.environ.get("RANK", ""), os.environ.get("WORLD_SIZE", "")
    if rank.isdecimal() and world_size.isdecimal() and int(rank) < int(world_size):
        return int(rank), int(world_size)
    return 0, 1


def gather_places(shard_nodes: Callable[[], list[list[str]]]) -> tuple[list[list[str]], list[str]]:
    """Only rank 0 looks the shards up, because ranks that each did could get different answers."""
    nodes = [""] * torch.distributed.get_world_size()
    torch.distributed.all_gather_object(nodes, socket.gethostname())
    homes = [shard_nodes() if torch.distributed.get_rank() == 0 else []]
    torch.distributed.broadcast_object_list(homes, src=0)
    return homes[0], nodes


class SeedCheck:
    """Compares the seeds of the ranks in the process group's store, so that no rank waits for another."""

    def __init__(self, samples: int, seed: str) -> None:
        self._samples, self._seed, self._key, self._has_warned = samples, seed, "", False
        self._pid = os.getpid()

    def run(self, world_size: int) -> None:
        if world_size == 1 or self._has_warned or not group_ranks():
            return
        if self._pid != os.getpid() or torch.utils.data.get_worker_info():  # It shares the store's socket.
            return
        if not self._key:  # The ranks create their samplers in the same order.
            _samplers[self._samples, world_size] += 1
            self._key = f"trainfs/seed/{self._samples}/{world_size}/{_samplers[self._samples, world_size]}"
        try:
            store = torch.distributed.distributed_c10d._get_default_store()
            is_other = store.compare_set(self._key, "", self._seed).decode() != self._seed
            self._has_warned = store.add(f"{self._key}/others", int(is_other)) > 0
        except (AttributeError, RuntimeError):  # Not every kind of store can do this.
            return
        if self._has_warned:
            warnings.warn(
                f"the ranks have different seeds (here {self._seed}), so each epoch repeats some samples and leaves "
                "out others; give the loader or the sampler the same seed on all ranks",
                stacklevel=3,
            )
