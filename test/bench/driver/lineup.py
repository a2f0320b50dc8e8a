"""The names of the systems, and which of them a command line selects on this machine."""

import dataclasses
import os
import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from pathlib import Path

from commands import PATH, ROOT, BenchError, program
from site_systems import DistantTrainfs, Site, SiteJuicefs, SiteLocal, SitePeer, SiteTrainfs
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
    write_behind_options,
)

SITE, SYNCHRONOUS, DISTANT = "trainfs", "trainfs-sync", "trainfs-2ms"
DISTANT_RTT_MS = 2
RELEASE_MARK = "@"  # SYSTEM@RELEASE is that system with the programs of the release.
NETWORK = "trainfs-network"
ASYNC = "trainfs-async"
SERVERS, TIMED = "trainfs-servers", "trainfs-cpu"
OVER_NETWORK = (NETWORK, ASYNC)
NO_KEYS, KEYS, ENCRYPTED = "trainfs-no-keys", "trainfs-keys", "trainfs-encrypt"
LOCAL_NO_KEYS, LOCAL_KEYS = "trainfs-local-no-keys", "trainfs-local-keys"
FOR_KEYS = (NO_KEYS, KEYS, ENCRYPTED)
BASELINES = ("local", "bare")  # They show what the machine and FUSE allow, and are not peers.
PEERS = {  # with the programs that each one needs
    "glusterfs": ("glusterd", "gluster", "mount.glusterfs"),
    "moosefs": ("mfsmaster", "mfschunkserver", "mfsmount"),
    "cephfs": ("ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds", "ceph-fuse", "ceph"),
    "juicefs": ("juicefs", "redis-server", "minio"),
}
SITE_PEERS = ("glusterfs", "moosefs", "cephfs")
ONE_COPY_PEER = "juicefs-1-copy"  # With --site it is shown, but is never the best peer.
FOR_FLOORS = (*OVER_NETWORK, "glusterfs", "moosefs", "juicefs")
ASYNC_OPTIONS = "async_dirops,writeback"

Factory = Callable[[str, Path], System]


def is_ours(system: str) -> bool:
    return system.startswith("trainfs")


def is_peer(system: str) -> bool:
    return not is_ours(system) and system not in (*BASELINES, ONE_COPY_PEER)


def is_release(system: str) -> bool:
    return RELEASE_MARK in system


def notice(text: str) -> None:
    print(f"bench: {text}", file=sys.stderr, flush=True)


def is_installed(peer: str) -> bool:
    return all(shutil.which(name, path=PATH) for name in PEERS[peer])


def client_accepts(options: str) -> bool:
    """The client checks the options before it complains that the source and the mount point are missing."""
    done = subprocess.run([program("trainfs-client"), "-o", options], capture_output=True, text=True, check=False)
    return "unknown mount option" not in done.stderr


def variant_options(variants: list[str]) -> dict[str, str]:
    """Returns the mount options of each variant, by the name of its system."""
    options = {}
    for variant in variants:
        name, equals, its_options = variant.partition("=")
        if not name or not equals:
            raise BenchError(f"--variant {variant}: expected NAME=MOUNT_OPTIONS")
        options[f"trainfs-{name}"] = its_options
    return options


def at_site(site: Site, variants: list[str]) -> dict[str, Factory]:
    return {
        SITE: partial(SiteTrainfs, site=site),
        SYNCHRONOUS: partial(SiteTrainfs, site=site, write_behind=False),
        DISTANT: partial(DistantTrainfs, site=dataclasses.replace(site, rtt_ms=DISTANT_RTT_MS)),
        **{name: partial(SiteTrainfs, site=site, options=each) for name, each in variant_options(variants).items()},
        **{peer: partial(SitePeer, site=site) for peer in SITE_PEERS if is_installed(peer)},
        **({ONE_COPY_PEER: partial(SiteJuicefs, site=site)} if is_installed("juicefs") else {}),
        "local": partial(SiteLocal, site=site),
    }


def with_release(systems: dict[str, Factory], release: str, site: Site | None) -> dict[str, Factory]:
    """Adds the release's counterparts, each right after its system. `release` is a commit or a build directory."""
    twins: dict[str, Callable[..., System]] = {"trainfs": Trainfs, NETWORK: partial(Trainfs, options="nolocal_reads")}
    twins |= {name: systems[name] for name in (SERVERS, TIMED) if name in systems}
    if site:
        twins = {
            SITE: partial(SiteTrainfs, site=site),
            SYNCHRONOUS: partial(SiteTrainfs, site=site, write_behind=False),
        }
    if not twins.keys() & systems.keys():
        raise BenchError(f"--release needs one of these systems: {', '.join(twins)}")
    label, build = ("build", os.path.abspath(release)) if "/" in release else (release, build_release(release))
    if not os.access(f"{build}/src/mds/trainfs-mds", os.X_OK):
        raise BenchError(f"--release {release}: {build} is not a build directory of trainfs")
    if site and SITE in systems:
        del twins[SYNCHRONOUS]
        if not write_behind_options(build):
            notice(f"{release} has no write-behind, so it runs without")
    both = {}
    for name, make in systems.items():
        both[name] = make
        if name in twins:
            both[f"{name}{RELEASE_MARK}{label}"] = partial(twins[name], build=build)
    return both


def build_release(commit: str) -> str:
    command = [str(ROOT / "tools/dev/build_release"), "--optimized", commit]
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        raise BenchError(f"cannot build release {commit}")
    return done.stdout.strip()


def unreplicated(variants: list[str]) -> dict[str, Factory]:
    systems: dict[str, Factory] = {
        "trainfs": Trainfs,
        NETWORK: partial(CountedTrainfs, options="nolocal_reads"),
        ASYNC: partial(AsyncTrainfs, options=f"nolocal_reads,{ASYNC_OPTIONS}"),
    }
    systems |= {name: partial(CountedTrainfs, options=each) for name, each in variant_options(variants).items()}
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
        if (peer := name.partition("-")[0]) in PEERS and not is_installed(peer):
            raise BenchError(f"{peer} is not installed")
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
