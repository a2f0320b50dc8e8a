"""The values that a volume returns."""

from __future__ import annotations

import os
import stat
from collections.abc import Callable
from typing import NamedTuple

from ._native import CStat, CTime, CTotals, raise_if_outage


def _nanoseconds(time: CTime) -> int:
    return int(time.seconds * 10**9 + time.nanoseconds)


class Stat(NamedTuple):
    """Has the attributes of os.stat_result."""

    st_mode: int
    st_ino: int
    st_dev: int
    st_nlink: int
    st_uid: int
    st_gid: int
    st_size: int
    st_atime: float
    st_mtime: float
    st_ctime: float
    st_birthtime: float
    st_atime_ns: int
    st_mtime_ns: int
    st_ctime_ns: int
    st_blocks: int
    st_blksize: int
    st_rdev: int

    @staticmethod
    def of(raw: CStat) -> Stat:
        atime, mtime, ctime = _nanoseconds(raw.atime), _nanoseconds(raw.mtime), _nanoseconds(raw.ctime)
        seconds = (atime / 1e9, mtime / 1e9, ctime / 1e9, _nanoseconds(raw.btime) / 1e9)
        identity = (raw.mode, raw.inode, 0, raw.links, raw.uid, raw.gid, raw.size)
        return Stat(*identity, *seconds, atime, mtime, ctime, raw.blocks, 1 << 20, raw.device)


class Copy(NamedTuple):
    ost: int
    node: str
    rack: str


class Block(NamedTuple):
    """A range of a file, and the copies that serve it. A hole and data on the MDT have none."""

    offset: int
    length: int
    copies: tuple[Copy, ...]


class Totals(NamedTuple):
    """What a directory and all below it contain. A file with several names counts only at its primary name."""

    files: int  # of all types but directories
    directories: int  # with the top one
    apparent_bytes: int
    allocated_bytes: int
    regular_bytes: int  # the sizes of the regular files alone
    replicated_bytes: int  # each of these with its copies, or with its parity
    further_names: int  # hard links other than primary names
    settled: bool  # no change of the tree is missing

    @staticmethod
    def of(raw: CTotals) -> Totals:
        return Totals._make((*raw.counters, bool(raw.settled)))


class DirEntry:
    """Like os.DirEntry. As in gfapi, its methods follow a symbolic link only if they are told to."""

    def __init__(self, directory: str, name: str, status: Stat, follow: Callable[[str], Stat]) -> None:
        self.name = name
        self.path = os.path.join(directory, name)
        self._status = status
        self._follow = follow

    def stat(self, follow_symlinks: bool = False) -> Stat:
        return self._follow(self.path) if follow_symlinks and self.is_symlink() else self._status

    def is_dir(self, follow_symlinks: bool = False) -> bool:
        return self._type(follow_symlinks) == stat.S_IFDIR

    def is_file(self, follow_symlinks: bool = False) -> bool:
        return self._type(follow_symlinks) == stat.S_IFREG

    def is_symlink(self) -> bool:
        return stat.S_ISLNK(self._status.st_mode)

    def inode(self) -> int:
        return self._status.st_ino

    def _type(self, follow_symlinks: bool) -> int:
        try:
            return stat.S_IFMT(self.stat(follow_symlinks).st_mode)
        except OSError as error:
            raise_if_outage(error)
            return 0

    def __fspath__(self) -> str:
        return self.path

    def __repr__(self) -> str:
        return f"<DirEntry {self.name!r}>"
