"""The names of the systems, and which of them a command line selects on this machine."""

import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

from commands import PATH, BenchError, program
from systems import (
    AsyncTrainfs,
    AuthenticatedTrainfs,
    Bare,
    CountedTrainfs,
    EncryptedTrainfs,
    Local,
    Replicated,
    ReplicatedTrainfs,
    System,
    Trainfs,
)

NETWORK = "trainfs-network"
ASYNC = "trainfs-async"
OVER_NETWORK = (NETWORK, ASYNC)
NO_KEYS, KEYS, ENCRYPTED = "trainfs-no-keys", "trainfs-keys", "trainfs-encrypt"
LOCAL_NO_KEYS, LOCAL_KEYS = "trainfs-local-no-keys", "trainfs-local-keys"
FOR_KEYS = (NO_KEYS, KEYS, ENCRYPTED)
BASELINES = ("local", "bare")  # They show what the machine and FUSE allow, and are not peers.
PEERS = {  # with the programs that each one needs
    "glusterfs": ("glusterd", "gluster", "mount.glusterfs"),
    "moosefs": ("mfsmaster", "mfschunkserver", "mfsmount"),
    "cephfs": ("ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds", "ceph-fuse"),
    "juicefs": ("juicefs", "redis-server", "minio"),
}
FOR_FLOORS = (*OVER_NETWORK, "glusterfs", "moosefs", "juicefs")
ASYNC_OPTIONS = "async_dirops,writeback"

Factory = Callable[[str, Path], System]


def is_ours(system: str) -> bool:
    return system.startswith("trainfs")


def is_peer(system: str) -> bool:
    return not is_ours(system) and system not in BASELINES


def notice(text: str) -> None:
    print(f"bench: {text}", file=sys.stderr, flush=True)


def is_installed(peer: str) -> bool:
    return all(shutil.which(name, path=PATH) for name in PEERS[peer])


def client_accepts(options: str) -> bool:
    """The client checks the options before it complains that the source and the mount point are missing."""
    done = subprocess.run([program("trainfs-client"), "-o", options], capture_output=True, text=True, check=False)
    return "unknown mount option" not in done.stderr


def unreplicated(variants: list[str]) -> dict[str, Factory]:
    systems: dict[str, Factory] = {
        "trainfs": Trainfs,
        NETWORK: partial(CountedTrainfs, options="nolocal_reads"),
        ASYNC: partial(AsyncTrainfs, options=f"nolocal_reads,{ASYNC_OPTIONS}"),
    }
    for variant in variants:
        name, equals, options = variant.partition("=")
        if not name or not equals:
            raise BenchError(f"--variant {variant}: expected NAME=MOUNT_OPTIONS")
        systems[f"trainfs-{name}"] = partial(CountedTrainfs, options=options)
    systems |= dict.fromkeys(filter(is_installed, PEERS), System)
    return systems | {"local": Local, "bare": Bare}


def replicated() -> dict[str, Factory]:
    return {
        "trainfs-3-copies": ReplicatedTrainfs,
        "trainfs-1-copy": partial(ReplicatedTrainfs, copies=1),
        **{f"{peer}-3-copies": Replicated for peer in ("glusterfs", "moosefs") if is_installed(peer)},
    }


def with_and_without_keys() -> dict[str, Factory]:
    return {
        NO_KEYS: partial(Trainfs, options="nolocal_reads"),
        KEYS: partial(AuthenticatedTrainfs, options="nolocal_reads"),
        ENCRYPTED: partial(EncryptedTrainfs, options="nolocal_reads,encrypt"),
        LOCAL_NO_KEYS: Trainfs,
        LOCAL_KEYS: AuthenticatedTrainfs,
    }


def choose(available: dict[str, Factory], only: list[str], preset: list[str]) -> dict[str, Factory]:
    """Returns the systems of `only`, or else those of `preset` that are installed, or else all."""
    for name in only:
        if name in PEERS and not is_installed(name):
            raise BenchError(f"{name} is not installed")
        if name not in available:
            raise BenchError(f"unknown system {name}; choose from: {', '.join(available)}")
    wanted = only or preset or list(available)
    if missing := [name for name in wanted if name not in available]:
        notice(f"leaving out {', '.join(missing)}: not installed")
    unsupported = [name for name in wanted if getattr(available.get(name), "func", None) is AsyncTrainfs]
    if unsupported and not client_accepts(ASYNC_OPTIONS):
        notice(f"leaving out {', '.join(unsupported)}: this client does not know -o {ASYNC_OPTIONS}")
        missing += unsupported
    return {name: available[name] for name in wanted if name not in missing}
