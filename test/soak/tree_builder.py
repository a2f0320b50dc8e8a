"""Builds and removes a tree as tar, rsync, git and rm do. `python3 -m soak.tree_builder` prints a report as JSON."""

import errno
import json
import os
import random
import stat
import sys
import time
import zlib
from collections import Counter
from collections.abc import Callable
from typing import Any

from tree_view import USER

from . import counters, manifest

Entries = dict[str, dict[str, Any]]
NEW, PUBLISHED = "new", "published"
FILE_BYTES = (0, 100, 5000, 5000, 40_000, 200_000)
LONG_FILE_BYTES = 3 << 20
QUEUED = {"rename": "queued-renames", "link": "queued-links"}  # the names of their counts
REST_SECONDS = 0.01  # before each entry, so that a tree lasts long enough to meet faults


def describe(top: str) -> Entries:
    entries: Entries = manifest.describe(top)
    for name, entry in entries.items():
        status = os.lstat(f"{top}/{name}")
        entry |= {"mtime": status.st_mtime_ns, "links": status.st_nlink}
    return entries


def read_counters() -> dict[str, int]:
    """Returns nothing while the mount has no client."""
    try:
        return counters.read(".")
    except OSError:
        return {}


class Builder:
    """Works in the current directory."""

    def __init__(self, seed: str) -> None:
        self.random = random.Random(seed)
        self.entries: Entries = {}
        self.synced: list[str] = []  # the files whose last call was a successful fsync
        self.errors: list[tuple[str, str, float, float]] = []  # name of the error, call, start, end
        self.moves: Counter[str] = Counter()  # of files, by the keys of QUEUED
        self.queued: dict[str, int] = {}  # by the values of QUEUED

    def call(self, function: Callable[..., Any], *arguments: Any, done: int = 0, **options: Any) -> Any:
        """Repeats only the call that fails with EIO. The error `done` then shows that it had taken effect."""
        is_repeated = False
        while True:
            began = time.monotonic()
            try:
                return function(*arguments, **options)
            except OSError as error:
                if is_repeated and error.errno == done:
                    return None
                text = f"{function.__name__}({arguments[0]}) after {len(self.entries)} new entries"
                self.errors.append((errno.errorcode[error.errno or 0], text, began, time.monotonic()))
                if error.errno != errno.EIO or len(self.errors) > 20:
                    raise
                if function is os.close:
                    return None
                is_repeated = True

    def build(self) -> None:
        self.call(os.mkdir, NEW, done=errno.EEXIST)
        before = read_counters()
        self.fill("", depth=2)
        self.call(os.rename, NEW, PUBLISHED, done=errno.ENOENT)
        self.count_queued(before, read_counters())

    def count_queued(self, before: dict[str, int], after: dict[str, int]) -> None:
        """A queued call has no MDS request of its own. Those of other processes on the mount only lower the result."""
        if before and before["since"] == after.get("since"):  # It is the same client process.
            for verb, name in QUEUED.items():
                self.queued[name] = max(0, self.moves[verb] - (after[f"mds.{verb}"] - before[f"mds.{verb}"]))

    def fill(self, directory: str, depth: int) -> int:
        """Returns the number of subdirectories."""
        kinds = [self.add_file] * self.random.randint(2, 10) + [self.add_symlink] * self.random.randint(0, 2)
        subdirectories = self.random.randint(1, 3) if depth else 0
        kinds += [lambda name: self.add_directory(name, depth - 1)] * subdirectories
        self.random.shuffle(kinds)
        for number, add in enumerate(kinds):
            time.sleep(REST_SECONDS)
            add(os.path.join(directory, f"e{number}"))
        return subdirectories

    def add_directory(self, name: str, depth: int) -> None:
        path = f"{NEW}/{name}"
        self.call(os.mkdir, path, 0o700, done=errno.EEXIST)
        links = 2 + self.fill(name, depth)
        mode = stat.S_IFDIR | self.random.choice((0o755, 0o750, 0o2775))
        self.entries[name] = self.set_attributes(path, mode) | {"links": links}

    def add_symlink(self, name: str) -> None:
        path, target = f"{NEW}/{name}", "t" * self.random.choice((1, 20, 20, 300))
        self.call(os.symlink, target, path, done=errno.EEXIST)
        self.entries[name] = self.set_attributes(path, stat.S_IFLNK | 0o777) | {"target": target}

    def add_file(self, name: str) -> None:
        path, is_long = f"{NEW}/{name}", self.random.random() < 0.02
        data = self.random.randbytes(
            self.random.randint(0, LONG_FILE_BYTES if is_long else self.random.choice(FILE_BYTES))
        )
        final, style = path, self.random.choice(("in place", "in place", "rename", "replace", "link"))
        if style != "in place":  # A draft is beside its file, or at the top of the tree.
            path = self.random.choice((f"{final}.draft", f"{NEW}/draft"))
        flags = os.O_WRONLY | os.O_CREAT
        if style == "replace":
            self.call(os.close, self.call(os.open, final, flags))
        file = self.call(os.open, path, flags | os.O_EXCL, 0o600, done=errno.EEXIST) or self.call(os.open, path, flags)
        offset, piece = 0, self.random.choice((4096, 10240) if is_long else (512, 4096, 10240))
        while offset < len(data):
            offset += self.call(os.pwrite, file, data[offset : offset + piece], offset)
        mode, ending = stat.S_IFREG | self.random.choice((0o644, 0o444, 0o755, 0o600)), self.random.random()
        if closes_first := ending < 0.3:
            self.call(os.close, file)
        entry = self.entries[name] = self.set_attributes(path if closes_first else file, mode)
        entry |= {"size": len(data), "first link": name}
        for offset in range(0, len(data), manifest.BLOCK_BYTES):
            entry[f"the checksum at offset {offset}"] = zlib.crc32(data[offset : offset + manifest.BLOCK_BYTES])
        if style == "link":
            self.call(os.link, path, final, done=errno.EEXIST)
            self.call(os.unlink, path, done=errno.ENOENT)
            self.moves["link"] += 1
        elif style != "in place":
            self.call(os.rename, path, final, done=errno.ENOENT)
            self.moves["rename"] += 1
        if ending > 0.92:
            self.call(os.fsync, file)
            self.synced.append(name)
        if not closes_first:
            self.call(os.close, file)

    def set_attributes(self, target: str | int, mode: int) -> dict[str, Any]:
        options = {"follow_symlinks": False} if stat.S_ISLNK(mode) else {}
        mtime = self.random.randrange(10**18, 15 * 10**17)
        uid, gid = (USER, USER) if os.getuid() else self.random.choice(((0, 0), (USER, USER), (4001, 4002)))
        self.call(os.utime, target, ns=(mtime, mtime), **options)
        self.call(os.chown, target, uid, gid, **options)
        if not stat.S_ISLNK(mode):
            self.call(os.chmod, target, stat.S_IMODE(mode))
        return {"mode": oct(mode), "owner": f"{uid}:{gid}", "mtime": mtime, "links": 1}

    def remove(self, path: str = PUBLISHED) -> None:
        if stat.S_ISDIR(self.call(os.lstat, path).st_mode):
            for name in self.call(os.listdir, path):
                self.remove(f"{path}/{name}")
            self.call(os.rmdir, path, done=errno.ENOENT)
        else:
            time.sleep(REST_SECONDS / 2)
            self.call(os.unlink, path, done=errno.ENOENT)


def work(verb: str, top: str, uid: str, seed: str) -> dict[str, Any]:
    builder = Builder(seed)
    os.setgid(int(uid))
    os.setuid(int(uid))
    try:
        builder.call(os.chdir, top)
        builder.build() if verb == "build" else builder.remove()
        is_complete = True
    except OSError:
        is_complete = False
    return {
        "complete": is_complete,
        "entries": builder.entries,
        "synced": builder.synced,
        "errors": builder.errors,
        "queued": builder.queued,
    }


if __name__ == "__main__":
    json.dump(describe(sys.argv[2]) if sys.argv[1] == "describe" else work(*sys.argv[1:]), sys.stdout)
