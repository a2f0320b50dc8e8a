"""The methods of a volume that are one call of the library each. They follow the os module."""

from __future__ import annotations

import ctypes
import errno
import os
from collections.abc import Iterable, Iterator, Sequence
from typing import Literal, overload

from . import _batch
from ._connection import Connection
from ._native import (
    WITH_STAT,
    AnyPath,
    CBlock,
    CDirent,
    CTotals,
    Handle,
    check,
    encode,
    error_for,
    fetch,
    last_error,
    library,
    raise_if_outage,
    unsigned,
)
from .files import File
from .records import Block, Copy, DirEntry, Stat, Totals

_OPEN_FLAGS = {"r": 0, "w": os.O_CREAT | os.O_TRUNC, "a": os.O_CREAT | os.O_APPEND, "x": os.O_CREAT | os.O_EXCL}
_ENTRIES_AT_ONCE = 256


def _with_errors(
    results: list[bytes | int], names: Sequence[AnyPath | None], returns_errors: bool
) -> list[bytes | OSError]:
    values = [error_for(each, name) if isinstance(each, int) else each for each, name in zip(results, names)]
    for value in () if returns_errors else values:
        if isinstance(value, OSError):
            raise value
    return values


class Operations(Connection):
    def open(self, path: AnyPath, flags: int = os.O_RDONLY, mode: int = 0o777) -> File:
        """Takes the flags of os.open()."""
        if not isinstance(flags, int):
            raise TypeError(f"open() takes flags such as os.O_RDONLY; for the mode {flags!r} use fopen()")
        handle = Handle(library().trainfs_close)
        check(library().trainfs_open(self._volume(), self._path(path), flags, mode, handle.out()), path)
        return File(handle, path, flags=flags)

    def fopen(self, path: AnyPath, mode: str = "r") -> File:
        """Takes the modes of open(), except for "t": the file is binary with and without "b"."""
        kind = mode.replace("b", "", 1).replace("+", "", 1)
        if kind not in _OPEN_FLAGS:
            raise ValueError(f"invalid mode {mode!r}: expected r, w, a or x, with an optional b and +")
        access = os.O_RDWR if "+" in mode else os.O_RDONLY if kind == "r" else os.O_WRONLY
        file = self.open(path, _OPEN_FLAGS[kind] | access, 0o666)
        file.mode = mode
        if kind == "a":
            file.seek(0, os.SEEK_END)
        return file

    @overload
    def read_many(self, paths: Iterable[AnyPath], *, return_errors: Literal[False] = False) -> list[bytes]: ...
    @overload
    def read_many(self, paths: Iterable[AnyPath], *, return_errors: bool) -> list[bytes | OSError]: ...
    def read_many(self, paths: Iterable[AnyPath], *, return_errors: bool = False) -> Sequence[bytes | OSError]:
        """Reads whole files concurrently, and returns them in order. Raises the first error without `return_errors`."""
        if isinstance(paths, (str, bytes)):
            raise TypeError("read_many() takes a list of paths, not one path")
        names = list(paths)
        return _with_errors(_batch.read_files(self._volume(), [*map(self._path, names)]), names, return_errors)

    @overload
    def read_ranges(
        self, ranges: Iterable[tuple[AnyPath | File, int, int]], *, return_errors: Literal[False] = False
    ) -> list[bytes]: ...
    @overload
    def read_ranges(
        self, ranges: Iterable[tuple[AnyPath | File, int, int]], *, return_errors: bool
    ) -> list[bytes | OSError]: ...
    def read_ranges(
        self, ranges: Iterable[tuple[AnyPath | File, int, int]], *, return_errors: bool = False
    ) -> Sequence[bytes | OSError]:
        """The same for (path or open file, offset, length). A range is cut off at the end of its file."""
        names: list[AnyPath | None] = []
        encoded: list[_batch.Range] = []
        for source, offset, length in ranges:
            names.append(source.name if isinstance(source, File) else source)
            where = source.handle() if isinstance(source, File) else self._path(source)
            encoded.append((where, unsigned(offset, "offset"), unsigned(length, "length")))
        return _with_errors(_batch.read_ranges(self._volume(), encoded), names, return_errors)

    def listdir(self, path: AnyPath = ".") -> list[str]:
        return [os.fsdecode(entry.name) for entry in self._entries(path, 0)]

    def listdir_with_stat(self, path: AnyPath = ".") -> list[tuple[str, Stat]]:
        return [(entry.name, entry.stat()) for entry in self.scandir(path)]

    def scandir(self, path: AnyPath = ".") -> Iterator[DirEntry]:
        directory, entries = os.fsdecode(path), self._entries(path, WITH_STAT)
        return (DirEntry(directory, os.fsdecode(each.name), Stat.of(each.stat), self.stat) for each in entries)

    def _entries(self, path: AnyPath, flags: int) -> Iterator[CDirent]:
        handle = Handle(library().trainfs_closedir)
        check(library().trainfs_opendir(self._volume(), self._path(path), flags, handle.out()), path)

        def read() -> Iterator[CDirent]:
            entries = (CDirent * _ENTRIES_AT_ONCE)()
            while count := check(library().trainfs_readdir(handle, entries, len(entries)), path):
                yield from entries[:count]

        return read()

    def mkdir(self, path: AnyPath, mode: int = 0o777) -> None:
        check(library().trainfs_mkdir(self._volume(), self._path(path), mode), path)

    def mknod(self, path: AnyPath, mode: int = 0o600, dev: int = 0) -> None:
        check(library().trainfs_mknod(self._volume(), self._path(path), mode, dev), path)

    def rmdir(self, path: AnyPath) -> None:
        check(library().trainfs_rmdir(self._volume(), self._path(path)), path)

    def unlink(self, path: AnyPath) -> None:
        check(library().trainfs_unlink(self._volume(), self._path(path)), path)

    def remove(self, path: AnyPath) -> None:
        self.unlink(path)

    def rename(self, src: AnyPath, dst: AnyPath, flags: int = 0) -> None:
        """`flags` are those of renameat2(2): 1 refuses to replace, and 2 exchanges."""
        check(library().trainfs_rename(self._volume(), self._path(src), self._path(dst), flags), src, dst)

    def link(self, source: AnyPath, link_name: AnyPath) -> None:
        check(library().trainfs_link(self._volume(), self._path(source), self._path(link_name)), source, link_name)

    def symlink(self, source: AnyPath, link_name: AnyPath) -> None:
        check(library().trainfs_symlink(self._volume(), encode(source), self._path(link_name)), source, link_name)

    def readlink(self, path: AnyPath) -> str:
        return os.fsdecode(fetch(library().trainfs_readlink, self._volume(), self._path(path), path=path))

    def stat(self, path: AnyPath, *, follow_symlinks: bool = True) -> Stat:
        return self._subject(path, follow_symlinks).stat()

    def lstat(self, path: AnyPath) -> Stat:
        return self.stat(path, follow_symlinks=False)

    def access(self, path: AnyPath, mode: int) -> bool:
        result: int = library().trainfs_access(self._volume(), self._path(path), mode)
        if result not in (0, -errno.EROFS, -errno.EPERM):
            raise_if_outage(error_for(result, path))
        return result == 0

    def chmod(self, path: AnyPath, mode: int) -> None:
        self._subject(path).chmod(mode)

    def chown(self, path: AnyPath, uid: int, gid: int, *, follow_symlinks: bool = True) -> None:
        self._subject(path, follow_symlinks).chown(uid, gid)

    def truncate(self, path: AnyPath, length: int) -> None:
        self._subject(path).truncate(length)

    def utime(
        self, path: AnyPath, times: tuple[float, float] | None = None, *, ns: tuple[int, int] | None = None
    ) -> None:
        self._subject(path).utime(times, ns)

    def getxattr(self, path: AnyPath, key: AnyPath, size: int = 0) -> str:
        """Returns a string, as gfapi does. os.fsencode() gives the exact bytes."""
        return self._subject(path).getxattr(key)

    def setxattr(self, path: AnyPath, key: AnyPath, value: str | bytes, flags: int = 0) -> None:
        self._subject(path).setxattr(key, value, flags)

    def listxattr(self, path: AnyPath, size: int = 0) -> list[str]:
        return self._subject(path).listxattr()

    def removexattr(self, path: AnyPath, key: AnyPath) -> None:
        self._subject(path).removexattr(key)

    def statvfs(self, path: AnyPath = "/") -> os.statvfs_result:
        raw = (ctypes.c_uint64 * 5)()
        check(library().trainfs_statfs(self._volume(), self._path(path), raw), path)
        total, free, available, files, free_files = raw
        blocks = (total // 4096, free // 4096, available // 4096)
        return os.statvfs_result((1 << 20, 4096, *blocks, files, free_files, free_files, 0, 255))

    def get_totals(self, path: AnyPath = ".") -> Totals:
        """Of a directory, without a walk. Only for its owner and root; trainfs.h lists the errors."""
        if not hasattr(library(), "trainfs_get_totals"):
            raise error_for(-errno.EOPNOTSUPP, path, reason="this libtrainfs is too old for directory totals")
        raw = CTotals()
        check(library().trainfs_get_totals(self._volume(), self._path(path), ctypes.byref(raw)), path)
        return Totals.of(raw)

    def get_layout(self, path: AnyPath) -> str:
        return fetch(library().trainfs_get_layout, self._volume(), self._path(path), path=path).decode()

    def set_layout(self, path: AnyPath, layout: str) -> None:
        """Of an empty file, or the default of a directory: "stripe_size=1M stripe_count=4 copies=2"."""
        if result := library().trainfs_set_layout(self._volume(), self._path(path), encode(layout)):
            reason = "the file has data" if result == -errno.EEXIST else last_error()
            raise error_for(result, path, reason=reason)

    def set_copies(self, path: AnyPath, copies: int) -> None:
        if result := library().trainfs_set_copies(self._volume(), self._path(path), unsigned(copies, "count", 32)):
            raise error_for(result, path, reason=last_error())

    def locate(self, path: AnyPath) -> list[Block]:
        """Returns where the data of a file is."""
        blocks: list[Block] = []
        raw, offset = (CBlock * 64)(), 0
        while count := check(library().trainfs_locate(self._volume(), self._path(path), offset, raw, len(raw)), path):
            for block in raw[:count]:
                places = block.copies[: block.copy_count]
                copies = tuple(Copy(each.ost, os.fsdecode(each.node), os.fsdecode(each.rack)) for each in places)
                blocks.append(Block(block.offset, block.length, copies))
                offset = block.offset + block.length
        return blocks
