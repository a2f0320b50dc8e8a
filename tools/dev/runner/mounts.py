"""Finds and detaches mounts, and gives a script a mount namespace of its own.

A new mount namespace copies all mounts, and a FUSE client runs until the last copy of its mount is gone. So if scripts
shared their mounts, one that starts a container would keep the clients of all others from exiting.
"""

import contextlib
import dataclasses
import os
import re
import subprocess
from collections.abc import Iterator
from pathlib import Path

from . import ROOT

WORK_PREFIX = "/var/tmp/trainfs-test-"  # Of the directory of each test.
UNMOUNT_SECONDS = 30


@dataclasses.dataclass(frozen=True)
class Mounts:
    """The mounts that a process sees."""

    process: str = "self"

    def enter(self, directory: Path = Path("/")) -> list[str]:
        """The prefix of a command that runs there."""
        namespace = [] if self.process == "self" else ["nsenter", "--target", self.process, "--mount", "--root"]
        return [*namespace, "env", "-C", str(directory)]

    def path(self, absolute: Path) -> str:
        """The path by which the runner reaches a file there."""
        return f"/proc/{self.process}/root{absolute}"

    def types(self) -> dict[str, str]:
        """Maps each mount point to its type of file system."""
        text = Path("/proc", self.process, "mountinfo").read_text(errors="surrogateescape")
        return {_unescape(line.split(" ")[4]): line.partition(" - ")[2].split(" ")[0] for line in text.split("\n")[:-1]}

    def below(self, directory: Path) -> list[str]:
        return [point for point in self.types() if point.startswith(f"{os.path.realpath(directory)}/")]

    def detach(self, points: list[str]) -> None:
        """That also frees the loop devices of their file systems."""
        for point in reversed(points):
            command = [*self.enter(), "umount", "--lazy", "--no-canonicalize", "--no-mtab", point]
            with contextlib.suppress(subprocess.TimeoutExpired):
                subprocess.run(command, capture_output=True, timeout=UNMOUNT_SECONDS, check=False)


def _unescape(text: str) -> str:
    return re.sub(r"\\([0-7]{3})", lambda escape: chr(int(escape[1], 8)), text)


@contextlib.contextmanager
def own_mounts(work: Path) -> Iterator[Mounts]:
    """A namespace without the mounts of trainfs and of other tests. At the end, it detaches what is left in `work`."""
    command = ["unshare", "--mount", "--propagation", "private", "sh", "-c", "echo && read -r _"]
    pipe = subprocess.PIPE
    with subprocess.Popen(
        command, stdin=pipe, stdout=pipe, stderr=subprocess.DEVNULL, start_new_session=True
    ) as holder:
        assert holder.stdout
        # Where no namespace can be made, no script can copy another's mounts either.
        mounts = Mounts(str(holder.pid)) if holder.stdout.readline() else Mounts()
        if mounts != Mounts():
            foreign = [
                point for point, kind in mounts.types().items() if kind == "fuse.trainfs" or WORK_PREFIX in point
            ]
            mounts.detach([point for point in foreign if not any(each.is_relative_to(point) for each in (ROOT, work))])
        try:
            yield mounts
        finally:
            mounts.detach(mounts.below(work))
