"""The processes, mounts and files of this machine."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Iterable
from typing import TypeVar

from . import proc

NAME = os.path.basename(sys.argv[0])  # of this command, for messages
MARK = "TRAINFS_MINICLUSTER"  # in the environment of every process of a cluster: its directory
STOP_SECONDS = 45  # how long a node may take to stop before it is killed; a client waits 30 for a lost MDS
BUSY_SECONDS = 2  # how long a mount may stay busy: any `df` looks at every mount of the machine

Value = TypeVar("Value")


class Failure(Exception):
    """What went wrong, in words for the user."""


class LostChanges(Failure):
    """The command has done its work, but the servers lack changes of a client."""


def say(text: object) -> None:
    print(text, flush=True)


def wait_until(condition: Callable[[], Value], seconds: float, what: str) -> Value:
    """Polls `condition` until it is true; its own Failure ends the wait at once."""
    deadline, told = time.monotonic() + seconds, time.monotonic() + 2
    pause = 0.002
    while not (value := condition()):
        now = time.monotonic()
        if now > deadline:
            raise Failure(f"timed out after {seconds} seconds waiting for {what}")
        if now > told:
            print(f"  waiting for {what} ...", file=sys.stderr, flush=True)
            told = now + 10
        time.sleep(pause)
        pause = min(2 * pause, 0.02)
    return value


def read_text(path: str) -> str | None:
    """Returns None if there is no such file."""
    try:
        with open(path, encoding="utf-8", errors="surrogateescape") as file:
            return file.read()
    except FileNotFoundError:
        return None


def replace_file(path: str, text: str, mode: int = 0o644) -> None:
    """Replaces the file atomically and durably."""
    draft = path + ".new"
    with contextlib.suppress(FileNotFoundError):
        os.remove(draft)
    with open(os.open(draft, os.O_WRONLY | os.O_CREAT | os.O_EXCL, mode), "wb") as file:
        file.write(text.encode(errors="surrogateescape"))
        file.flush()
        os.fsync(file.fileno())
    os.rename(draft, path)
    directory = os.open(os.path.dirname(path), os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


def boot_id() -> str:
    return read_text("/proc/sys/kernel/random/boot_id") or ""


def start_time(pid: int) -> str | None:
    """Returns field 22 of /proc/PID/stat, which differs for a later process with the same ID; None if it is gone."""
    stat = proc.read_stat(pid)
    if stat is None:
        return None
    fields = stat.rpartition(")")[2].split()
    return None if fields[0] in "ZX" else fields[19]


def children_of_supervisor(pid: int) -> list[tuple[int, str]]:
    """Returns the IDs and names of the running children of a client's supervisor, the oldest first.

    The list is empty for any other process, such as a client of a release without a supervisor.
    """
    if proc.read_status(pid).get("Name") != "trainfs-super":
        return []
    found = []
    for child in proc.all_pids():
        status = proc.read_status(child)
        if status.get("PPid") == str(pid) and (born := start_time(child)):
            found.append((int(born), child, status["Name"]))
    return [(child, name) for _, child, name in sorted(found)]


def working_process(pid: int) -> int:
    """Returns the process that does a node's work: for a client's supervisor, its child, if it has one now."""
    return next((child for child, name in children_of_supervisor(pid) if name == "trainfs-client"), pid)


def marked_processes(directory: str) -> list[int]:
    """Returns every process that was started for the cluster in `directory`, whatever its parent is now.

    A container can have another cluster at the same path.
    """
    found, blocked = proc.find_marked(f"{MARK}={directory}", directory)
    if blocked:
        print(
            f"{NAME}: warning: cannot tell whether process {', '.join(map(str, blocked))} belongs to the cluster, "
            "because reading its /proc entry blocks; it may be waiting for a dead mount",
            file=sys.stderr,
        )
    return [pid for pid in found if start_time(pid) is not None]


def end_processes(pids: Iterable[int], sig: int, meanwhile: Callable[[], None] = lambda: None) -> list[int]:
    """Sends the signal to all, and waits. Returns those that did not exit in time and had to be killed.

    The children of a supervisor end with it, and this waits for them too. `meanwhile` runs during the wait.
    """
    families = {
        pid: {each: start_time(each) for each in (pid, *(child for child, _ in children_of_supervisor(pid)))}
        for pid in pids
    }

    def remaining() -> list[int]:
        return [
            pid
            for pid, family in families.items()
            if any(born is not None and start_time(each) == born for each, born in family.items())
        ]

    def have_ended() -> bool:
        meanwhile()
        return not remaining()

    def end(targets: list[int], number: int, what: str) -> None:
        for pid in targets:
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
        wait_until(have_ended, STOP_SECONDS, f"{what} {', '.join(map(str, targets))} to exit")

    with contextlib.suppress(Failure):
        end(remaining(), sig, "process")
    late = remaining()
    end(late, signal.SIGKILL, "killed process")
    return late


def namespaces_of(process: str = "self") -> str:
    """Names its mount namespace and its network namespace, without a space."""
    return ",".join(os.readlink(f"/proc/{process}/ns/{kind}") for kind in ("mnt", "net"))


def is_on_this_network(namespaces: str) -> bool:
    """Returns whether processes with these namespaces_of() share our ports."""
    return namespaces.endswith(os.readlink("/proc/self/ns/net"))


def namespace_roots() -> dict[str, str]:
    """Maps the namespaces_of() all processes to a path that shows their mounts."""
    roots: dict[str, str] = {}
    # The oldest process of a namespace is the least likely to exit before the path is used.
    for pid in sorted(filter(str.isdigit, os.listdir("/proc")), key=lambda pid: int(start_time(int(pid)) or 0)):
        with contextlib.suppress(OSError):
            roots.setdefault(namespaces_of(pid), f"/proc/{pid}/root")
    return {**roots, namespaces_of(): ""}


def mounts_at(path: str) -> int:
    """Returns how many file systems are mounted at `path`."""
    escaped = path.replace("\\", "\\134").replace(" ", "\\040").replace("\t", "\\011").replace("\n", "\\012")
    with open("/proc/self/mountinfo", "rb") as file:
        return sum(line.split(b" ")[4] == os.fsencode(escaped) for line in file)


def serves(path: str) -> bool:
    """Returns whether a client replies at `path`. The mount that a killed client left does not."""
    with contextlib.suppress(OSError):
        return bool(os.getxattr(path, "system.trainfs.features"))
    return False


def unmount(path: str, lazy: bool) -> None:
    """Bypasses the unmount helper, so the caller has to wait for the client's exit."""
    deadline = time.monotonic() + BUSY_SECONDS
    while mounts_at(path):
        command = ["umount", "-ic", *(["-l"] if lazy else []), path]
        try:
            done = subprocess.run(command, capture_output=True, text=True, timeout=STOP_SECONDS, check=False)
        except subprocess.TimeoutExpired:  # the kernel writes back mapped pages, whose servers may be down
            raise Failure(f"umount {path}: timed out after {STOP_SECONDS} seconds") from None
        if done.returncode and time.monotonic() > deadline:
            raise Failure(done.stderr.strip() or f"umount {path} failed")
