"""The output of tools/package on the control node, and which of it a host needs."""

from __future__ import annotations

import functools
import os
import re
from dataclasses import dataclass

from ..module_utils.bucket_agent import AGENT
from ..module_utils.packages import AGENT_PACKAGE, NAMES, PROGRAMS, REQUIRED
from ..module_utils.system import Json
from .inventory import Host


@dataclass(frozen=True)
class Offer:
    files: dict[str, str]  # by package
    version: str = ""
    architecture: str = ""
    problem: str = ""


@functools.cache
def read_offer(directory: str) -> Offer:
    if not directory:
        return Offer({})
    try:
        matches = [re.fullmatch(r"([a-z0-9-]+)_([^_]+)_([a-z0-9]+)\.deb", name) for name in os.listdir(directory)]
    except OSError as error:
        return Offer({}, problem=f"trainfs_packages: {directory}: {error.strerror}")
    found = [match for match in matches if match and match[1] in NAMES]
    files = {match[1]: os.path.join(directory, match[0]) for match in found}
    if missing := [name for name in REQUIRED if name not in files]:
        return Offer({}, problem=f"trainfs_packages: {directory} has no {missing[0]}_*.deb; run tools/package")
    if len({(match[2], match[3]) for match in found}) > 1:
        return Offer({}, problem=f"trainfs_packages: {directory} has packages of several versions or architectures")
    return Offer(files, found[0][2], found[0][3])


def needed_packages(host: Host) -> list[str]:
    """With release 0.2.0, an MDS host needs a mount to list the OSTs."""
    client = ["trainfs-client"] if host.roles & {"client", "mds"} else []
    server = ["trainfs-server"] if host.roles - {"client", AGENT} else []
    return ["trainfs-tools", *client, *server, *([AGENT_PACKAGE] if AGENT in host.roles else [])]


def unsuitable(offer: Offer, found: Json) -> str:
    if not found["debian"]:
        return (
            f"the packages are for Debian, but this is {found['system']}; install the tarball as "
            "docs/operators/install.md describes, and do not set trainfs_packages for this host"
        )
    built_on = re.search(r"\+deb(\d+)", offer.version)
    wanted = (built_on[1] if built_on else found["debian"], offer.architecture)
    if wanted != (found["debian"], found["architecture"]):
        return (
            f"the packages are for Debian {wanted[0]} on {wanted[1]}, but this is Debian {found['debian']} on "
            f"{found['architecture']}; set trainfs_packages for this host"
        )
    return ""


def installation(host: Host, found: Json, upgrade: bool) -> Json | str | None:
    """Returns what to install, what prevents that, or None if nothing is to do. Only an upgrade replaces a package."""
    offer, versions = read_offer(host.packages), found["versions"]
    has_devices = any(name.startswith("/dev/") for names in host.disks.values() for name in names)
    lacks_xfsprogs = has_devices and not found["has_xfsprogs"] and not upgrade
    missing = [name for name in needed_packages(host) if name not in found["programs"] or versions.get(name) == ""]
    if not host.packages and missing and not upgrade:
        return f"{PROGRAMS[missing[0]]} is not installed; set trainfs_packages to the output of tools/package"
    if not host.packages and lacks_xfsprogs:
        return "mkfs.xfs is not installed; install xfsprogs"
    names = [name for name, version in versions.items() if version != offer.version] if upgrade else missing
    if not offer.files or not (names or lacks_xfsprogs):
        return None
    if problem := unsuitable(offer, found):
        return problem
    if upgrade and found["newer"]:
        return f"it has a later version than {offer.version}; for a rollback, see docs/operators/upgrades.md"
    if AGENT_PACKAGE in names and AGENT_PACKAGE not in versions and AGENT_PACKAGE not in offer.files:
        return f"{host.packages} has no {AGENT_PACKAGE}_*.deb; its release is too old, or was built without Go"
    if not upgrade and names and set(versions.values()) - {"", offer.version}:
        return f"it needs {names[0]}, but has another version than {offer.version}; run upgrade.yml first"
    if AGENT_PACKAGE in names and "libtrainfs1" not in names and versions.get("libtrainfs1") != offer.version:
        names.append("libtrainfs1")
    if absent := [name for name in names if name not in offer.files]:
        return f"{absent[0]} is {'installed' if absent[0] in versions else 'needed'}, but {host.packages} lacks it"
    others = ["xfsprogs"] * lacks_xfsprogs + ["curl"] * ("trainfs-server" in names and not upgrade)
    others += ["ca-certificates"] * (AGENT_PACKAGE in names and not upgrade)
    files = [offer.files[name] for name in names]
    return {"files": files, "others": others, "versions": dict.fromkeys(names, offer.version)}
