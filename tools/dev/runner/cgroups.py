"""Temporary cgroups, in v1 and v2. tools/bench uses this file too."""

import contextlib
import subprocess
from collections.abc import Iterator
from pathlib import Path


def _mount_point(*selection: str) -> Path | None:
    command = ["findmnt", "--first-only", "--noheadings", "--output=TARGET", *selection]
    found = subprocess.run(command, capture_output=True, text=True, check=False).stdout.strip()
    return Path(found) if found else None


def _parent_group(controller: str) -> Path | None:
    """This process's own cgroup. In v2 it is the parent, because a group with processes cannot divide its resources."""
    groups: dict[str, Path] = {}
    for line in Path("/proc/self/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        groups.update(dict.fromkeys(controllers.split(","), Path(path.lstrip("/"))))
    if controller in groups:
        top = _mount_point("--types=cgroup", f"--options={controller}")
        return top / groups[controller] if top else None
    top = _mount_point("--types=cgroup2")
    return top / groups[""].parent if top and "" in groups else None


@contextlib.contextmanager
def temporary_group(controller: str, name: str, settings: dict[str, int]) -> Iterator[list[str]]:
    """Yields the prefix of a command that runs in a new group. It is empty if the machine offers no such controller.

    `settings` has one file for each version of cgroups.
    """
    group, prefix = None, []
    with contextlib.suppress(OSError):
        if parent := _parent_group(controller):
            (parent / name).mkdir()
            group = parent / name
            for file, value in settings.items():
                if (group / file).exists():
                    (group / file).write_text(str(value))
                    prefix = ["sh", "-c", 'echo 0 >"$0" && exec "$@"', str(group / "cgroup.procs")]
    try:
        yield prefix
    finally:
        if group:
            with contextlib.suppress(OSError):  # A process of a failed script may be stuck in it.
                group.rmdir()
