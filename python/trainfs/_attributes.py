"""The attribute operations that a path and an open file have in common."""

from __future__ import annotations

import ctypes
import math
import os
from typing import NamedTuple

from ._native import AnyPath, CStat, CTime, Handle, check, encode, fetch, library, unsigned
from .records import Stat


class Subject(NamedTuple):
    """Either `file`, or `volume` and `path`."""

    volume: Handle | None
    file: Handle | None
    path: bytes | None
    flags: int
    name: AnyPath | None  # for errors

    def stat(self) -> Stat:
        raw = CStat()
        check(library().trainfs_stat(*self[:4], ctypes.byref(raw)), self.name)
        return Stat.of(raw)

    def chmod(self, mode: int) -> None:
        check(library().trainfs_chmod(*self[:3], mode), self.name)

    def chown(self, uid: int, gid: int) -> None:
        ids = (each if each == -1 else unsigned(each, "ID", 32) for each in (uid, gid))
        check(library().trainfs_chown(*self[:4], *ids), self.name)

    def truncate(self, length: int) -> None:
        check(library().trainfs_truncate(*self[:3], unsigned(length, "length")), self.name)

    def utime(self, times: tuple[float, float] | None, ns: tuple[int, int] | None) -> None:
        if times is not None:
            if ns is not None or not isinstance(times, tuple) or len(times) != 2:
                raise TypeError("utime() takes either times or ns, as a tuple (atime, mtime)")
            atime, mtime = (math.floor(each) * 10**9 + round(each % 1 * 1e9) for each in times)
            ns = (atime, mtime)
        raw = None if ns is None else (CTime * 2)(*(CTime(*divmod(each, 10**9)) for each in ns))
        check(library().trainfs_utimens(*self[:4], raw), self.name)

    def getxattr(self, key: AnyPath) -> str:
        return os.fsdecode(fetch(library().trainfs_getxattr, *self[:4], encode(key), path=self.name))

    def setxattr(self, key: AnyPath, value: str | bytes, flags: int) -> None:
        data = os.fsencode(value)
        check(library().trainfs_setxattr(*self[:3], self.flags | flags, encode(key), data, len(data)), self.name)

    def listxattr(self) -> list[str]:
        names = fetch(library().trainfs_listxattr, *self[:4], path=self.name)
        return sorted(os.fsdecode(name) for name in names.split(b"\0")[:-1])

    def removexattr(self, key: AnyPath) -> None:
        check(library().trainfs_removexattr(*self[:4], encode(key)), self.name)
