"""The Debian packages of a host."""

from __future__ import annotations

import re
from pathlib import Path

from .system import Failure, Json, attempt, is_installed, read_text, run

REQUIRED = ("trainfs-tools", "trainfs-client", "trainfs-server")  # Every release has these.
AGENT_PACKAGE = "trainfs-bucket-agent"
NAMES = (*REQUIRED, AGENT_PACKAGE, "libtrainfs1", "libtrainfs-dev")
PROGRAMS = {
    "trainfs-tools": "tfs",
    "trainfs-client": "mount.trainfs",
    "trainfs-server": "mkfs.trainfs",
    AGENT_PACKAGE: "trainfs-bucket-agent",
}
INSTALL_SECONDS = 3600


def installed_versions() -> dict[str, str]:
    """A package that dpkg has not finished has the version ""."""
    shown = attempt("dpkg-query", "--show", "--showformat=${Package} ${db:Status-Status} ${Version}\n", *NAMES).output
    rows = [line.split(" ") for line in shown.splitlines()]
    absent = ("not-installed", "config-files")
    return {name: version if status == "installed" else "" for name, status, version in rows if status not in absent}


def describe(offered_version: str) -> Json:
    release = dict(re.findall(r'^(\w+)="?([^"\n]*)', read_text(Path("/etc/os-release")), re.MULTILINE))
    versions = installed_versions()
    return {
        "system": release.get("PRETTY_NAME", "an unknown system"),
        "debian": release.get("VERSION_ID", "") if release.get("ID") == "debian" else "",
        "architecture": attempt("dpkg", "--print-architecture").output.strip(),
        "versions": versions,
        "newer": bool(offered_version) and any(is_later(each, offered_version) for each in set(versions.values())),
        "programs": [package for package, program in PROGRAMS.items() if is_installed(program)],
        "has_xfsprogs": is_installed("mkfs.xfs"),
    }


def is_later(version: str, other: str) -> bool:
    return attempt("dpkg", "--compare-versions", version, "gt", other).status == 0


def install(files: list[str], others: list[str], versions: dict[str, str]) -> None:
    """Installs these files, and what they depend on and `others` from the host's own package sources."""
    options = ["--yes", "--quiet", "-o", "DPkg::Lock::Timeout=600", "-o", "DPkg::Options::=--force-confold"]
    command = ["apt-get", *options, "install", "--no-install-recommends", *files, *others]
    if attempt(*command, seconds=INSTALL_SECONDS).status != 0:
        # An earlier run may have been interrupted, and a new host has no package lists.
        attempt("dpkg", "--force-confold", "--configure", "--pending", seconds=INSTALL_SECONDS)
        attempt("apt-get", *options, "update", seconds=INSTALL_SECONDS)
        run(*command, "--reinstall", seconds=INSTALL_SECONDS)
    found = installed_versions()
    if wrong := [name for name, version in versions.items() if found.get(name) != version]:
        raise Failure(f"apt has not installed {', '.join(wrong)}; check 'apt-cache policy' for holds and pins")
