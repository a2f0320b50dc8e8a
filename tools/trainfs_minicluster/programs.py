"""Finds the trainfs programs: in a build directory, in the installation that holds this command, or on PATH."""

from __future__ import annotations

import contextlib
import os
import shutil
import subprocess

from .machine import Failure, read_text, say

# The modules are in tools/ of a checkout, or in PREFIX/share/trainfs/ of an installation.
HOME = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
IN_CHECKOUT = os.path.exists(os.path.join(HOME, "meson.build"))
BUILD = os.environ.get("TRAINFS_BUILD") or (os.path.join(os.path.dirname(HOME), "build") if IN_CHECKOUT else None)
OWN_DIRECTORIES = [] if IN_CHECKOUT else [os.path.normpath(f"{HOME}/../../{name}") for name in ("bin", "sbin")]
BUILD_FOLDERS = {
    "trainfs-mds": "src/mds",
    "trainfs-oss": "src/oss",
    "trainfs-client": "src/fuse_client",
    "trainfs-manager": "src/manager",
    "trainfs-bucket-agent": "src/bucket_agent",
    "mkfs.trainfs": "tools",
    "tfs": "tools/tfs",
}


def built(name: str) -> str | None:
    path = os.path.join(BUILD, BUILD_FOLDERS[name], name) if BUILD else None
    return path if path and os.access(path, os.X_OK) else None


def program(name: str) -> str:
    directories = [*OWN_DIRECTORIES, *os.get_exec_path(), "/usr/local/sbin", "/usr/sbin", "/sbin"]
    path = built(name) or shutil.which(name, path=os.pathsep.join(directories))
    if path is not None:
        return os.path.abspath(path)  # the nodes run in another directory
    if BUILD:
        raise Failure(f"{name} is neither in {BUILD} nor installed: build it first (ninja -C build)")
    packages = {"trainfs-client": "trainfs-client", "tfs": "trainfs-tools", "trainfs-bucket-agent": name}
    package = packages.get(name, "trainfs-server")
    raise Failure(f"{name} is not in {', '.join(OWN_DIRECTORIES)} or on PATH; install the package {package}")


def build_agent_if_missing() -> None:
    """The quickstart leaves the agent out. This builds it, in a directory that tools/build has configured."""
    name = "trainfs-bucket-agent"
    if not BUILD or not IN_CHECKOUT or built(name):
        return
    options = read_text(os.path.join(BUILD, "tools-build-options"))
    if options is None:
        return
    script, target = os.path.join(HOME, "build"), f"{BUILD_FOLDERS[name]}/{name}"
    if f"{target}:" not in (read_text(os.path.join(BUILD, "build.ninja")) or ""):
        with contextlib.suppress(Failure):
            program(name)  # it may be installed
            return
        raise Failure(
            f"{BUILD} lacks {name}, which needs Go and its modules; run: {script} {BUILD} -Dbucket_agent=enabled"
        )
    say(f"building {name}; the first time, this takes a few minutes")
    # With other options, the script would configure the directory again.
    command = ["env", f"TARGETS={target}", script, BUILD, *options.split()]
    if subprocess.run(command, stdin=subprocess.DEVNULL, check=False).returncode != 0:
        raise Failure(f"cannot build {name}; see the messages above")


def output_of(name: str, option: str) -> str:
    return subprocess.run([program(name), option], capture_output=True, text=True, check=False).stdout


def has_manager() -> bool:
    """Older releases have none. The manager must come from the same place as the MDS."""
    beside_mds = os.path.join(os.path.dirname(program("trainfs-mds")), "trainfs-manager")
    return built("trainfs-manager") is not None or os.access(beside_mds, os.X_OK)


def takes_default_layout() -> bool:
    """The mkfs.trainfs of older releases lacks the option, and always makes the plain layout."""
    return "--default-layout" in output_of("mkfs.trainfs", "--help")
