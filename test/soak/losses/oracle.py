"""Judges a job's journal by the table in docs/design/lost-changes.md. Only `observe` uses the file system.

`python3 -m soak.losses.oracle DIRECTORY JOURNAL` prints what `observe` returns, as JSON.
"""

import json
import stat
import sys
import zlib
from collections.abc import Iterator
from os.path import basename, dirname
from pathlib import Path
from typing import Any

from . import journal
from .journal import PUBLISHED, Call

Found = dict[str, dict[str, Any]]  # by path, as in the journal
CREATIONS = "create", "mkdir", "symlink", "link"
ENTRY_CHANGES = (*CREATIONS, "unlink", "rename")
RIVAL_MODE = 0o400  # of the lock files that another node has taken


def observe(top: str, calls: list[Call]) -> Found:
    found, data = {}, {}

    def visit(directory: Path) -> None:
        for path in directory.iterdir():
            name, status = str(path.relative_to(top)).replace(PUBLISHED, ""), path.lstat()
            if name in found:
                sys.exit(f"{path} has both its old and its new name")
            found[name] = {"chmod": stat.S_IMODE(status.st_mode), "chown": status.st_uid, "writes": []}
            found[name] |= {"published": path.name.endswith(PUBLISHED), "inode": status.st_ino}
            if stat.S_ISDIR(status.st_mode):
                visit(path)
            elif stat.S_ISREG(status.st_mode):
                data[name] = path.read_bytes()

    visit(Path(top))
    for call in calls:
        if call.verb == "write" and call.path in data:
            offset, length, checksum = call.value
            if zlib.crc32(data[call.path][offset : offset + length]) == checksum:
                found[call.path]["writes"].append(call.number)
    return found


def is_at_or_below(path: str, top: str) -> bool:
    return f"{path}/".startswith(f"{top}/")


def moves_file(call: Call) -> bool:
    """Only these renames and links can be queued."""
    return call.verb == "link" or (call.verb == "rename" and basename(call.path).startswith("file"))


def lost_changes(calls: list[Call], found: Found) -> list[Call]:
    """The successful calls without effect. A lost creation stands for all changes in and below its inode."""
    ours = {path: entry for path, entry in found.items() if entry["chmod"] != RIVAL_MODE}
    # If a rival has taken the name, the job's own file was lost, whatever the job did later.
    removed = {call.path for call in calls if call.verb == "unlink" and (call.path in ours or call.path not in found)}

    def is_lost(call: Call) -> bool:
        if not (entry := ours.get(call.path)):
            has_parent = dirname(call.path) in ours or not dirname(call.path)
            return call.verb in CREATIONS and call.path not in removed and has_parent
        if call.verb in ("chmod", "chown"):
            return entry[call.verb] != call.value
        if call.verb == "write":
            return call.number not in entry["writes"]
        return call.verb == "unlink" or (call.verb == "rename" and not entry["published"])

    return [call for call in calls if not call.error and is_lost(call)]


def rows(call: Call, lost: Call) -> Iterator[str]:
    """The rows of the table by which `call` builds on `lost`."""
    is_entry, directory = lost.verb in ENTRY_CHANGES, dirname(lost.path)
    if call.verb in ("rename", "link") and is_at_or_below(lost.path, call.value or call.path):
        yield "rename"
    if is_entry and call.verb in ENTRY_CHANGES and dirname(call.path) == directory:
        yield "change"
    if is_entry and call.verb == "fsyncdir" and (call.path == directory or is_at_or_below(call.path, lost.path)):
        yield "fsyncdir"
    if call.verb == "fsync" and is_at_or_below(call.path, lost.path):
        yield "fsync"
    if call.verb == "close" and lost.verb == "write" and call.path == lost.path:
        yield "close"


def reports(call: Call, lost: Call) -> bool:
    """The lost entries of a directory share one error, which the fsync of any of them returns."""
    syncs_sibling = call.verb in ("fsync", "fsyncdir") and dirname(call.path) == dirname(lost.path)
    return call.error == "EIO" and (any(rows(call, lost)) or (syncs_sibling and lost.verb in ENTRY_CHANGES))


def is_reported(calls: list[Call], lost: Call) -> bool:
    """Otherwise the unmount must report it."""
    failed = (call for call in calls[lost.number + 1 :] if call.error == "EIO")
    return any(reports(call, lost) or is_at_or_below(call.path, lost.path) for call in failed)


def silent_successes(calls: list[Call], losses: list[Call], found: Found, evicted: float) -> Iterator[str]:
    """The calls that have built on a loss without an error. `evicted` is a time after the eviction."""
    lost_numbers = {lost.number for lost in losses}
    for lost in losses:
        told: set[str] = set()
        for call in calls[lost.number + 1 :]:
            covered = set(rows(call, lost))
            if reports(call, lost):
                told |= covered or {"change"}
            if call.error or not covered:
                continue
            # A change that has joined the same queue is lost with it. That can leave no trace: a create and its unlink.
            has_effect = call.number not in lost_numbers and call.path in found and call.verb != "unlink"
            # So is the rename or link of a file, but that has first waited for the file's writes.
            queued_rows = {"change", "rename"} if moves_file(call) and lost.verb != "write" else {"change"}
            if covered <= queued_rows and not has_effect and call.began < evicted:
                continue
            if not told or covered & {"rename", "fsync"} - told:
                yield f"{call} has succeeded, although {lost} is lost and no such call has reported it"
                told |= covered


if __name__ == "__main__":
    json.dump(observe(sys.argv[1], journal.read(Path(sys.argv[2]))), sys.stdout)
