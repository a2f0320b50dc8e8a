"""A volume: the operations of the library, and what os.path and shutil build on them."""

from __future__ import annotations

import errno
import os
import posixpath
import shutil
import stat
import sys
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from ._native import AnyPath, raise_if_outage
from ._operations import Operations

_COPY_BYTES = 8 << 20


class Volume(Operations):
    """A trainfs file system, or a directory of one. Threads can share it, and it survives fork() and pickling.

    with Volume("mds1", "trainfs") as volume:
        samples = volume.read_many(f"/train/{name}" for name in volume.listdir("/train"))
    """

    def _file_type(self, path: AnyPath, follow_symlinks: bool = True) -> int:
        try:
            return stat.S_IFMT(self.stat(path, follow_symlinks=follow_symlinks).st_mode)
        except OSError as error:
            raise_if_outage(error)
            return 0

    def exists(self, path: AnyPath) -> bool:
        return self._file_type(path) != 0

    def isdir(self, path: AnyPath) -> bool:
        return self._file_type(path) == stat.S_IFDIR

    def isfile(self, path: AnyPath) -> bool:
        return self._file_type(path) == stat.S_IFREG

    def islink(self, path: AnyPath) -> bool:
        return self._file_type(path, follow_symlinks=False) == stat.S_IFLNK

    def getsize(self, path: AnyPath) -> int:
        return self.stat(path).st_size

    def getatime(self, path: AnyPath) -> float:
        return self.stat(path).st_atime

    def getmtime(self, path: AnyPath) -> float:
        return self.stat(path).st_mtime

    def getctime(self, path: AnyPath) -> float:
        return self.stat(path).st_ctime

    def samefile(self, path1: AnyPath, path2: AnyPath) -> bool:
        return self.stat(path1).st_ino == self.stat(path2).st_ino

    def makedirs(self, path: AnyPath, mode: int = 0o777, exist_ok: bool = False) -> None:
        parent = posixpath.dirname(os.fsdecode(path).rstrip("/"))
        if parent and not self.exists(parent) and not self.exists(path):  # a key may hide the parent
            self.makedirs(parent, mode | stat.S_IRWXU, exist_ok=True)
        try:
            self.mkdir(path, mode)
        except FileExistsError:
            if not exist_ok or not self.isdir(path):
                raise

    def walk(
        self,
        top: AnyPath,
        topdown: bool = True,
        onerror: Callable[[OSError], object] | None = None,
        followlinks: bool = False,
    ) -> Iterator[tuple[str, list[str], list[str]]]:
        try:
            entries = {entry.name: entry for entry in self.scandir(top)}
        except OSError as error:
            (onerror or raise_if_outage)(error)
            return
        directories: list[str] = []
        files: list[str] = []
        for name, entry in entries.items():
            (directories if entry.is_dir(follow_symlinks=True) else files).append(name)
        if topdown:
            yield os.fsdecode(top), directories, files
        for name in directories:
            if followlinks or name not in entries or not entries[name].is_symlink():
                yield from self.walk(posixpath.join(os.fsdecode(top), name), topdown, onerror, followlinks)
        if not topdown:
            yield os.fsdecode(top), directories, files

    def rmtree(self, path: AnyPath, ignore_errors: bool = False, onerror: Callable[..., object] | None = None) -> None:
        """Never follows a symbolic link. Calls onerror(function, path, sys.exc_info()) for each failure."""

        def attempt(function: Callable[[AnyPath], Any], target: AnyPath) -> Any:
            try:
                return function(target)
            except OSError:
                if not ignore_errors and onerror is None:
                    raise
                if not ignore_errors and onerror is not None:
                    onerror(function, target, sys.exc_info())
                return None

        def contents(directory: AnyPath) -> list[tuple[str, bool]]:
            if self.islink(os.fsdecode(directory).rstrip("/")):
                raise OSError(errno.ENOTDIR, "rmtree() does not follow a symbolic link", directory)
            return [(entry.path, entry.is_dir()) for entry in self.scandir(directory)]

        if (entries := attempt(contents, path)) is None:
            return
        for child, is_directory in entries:
            if is_directory:
                self.rmtree(child, ignore_errors, onerror)
            else:
                attempt(self.unlink, child)
        attempt(self.rmdir, path)

    def copyfileobj(self, fsrc: Any, fdst: Any, length: int = _COPY_BYTES) -> None:
        shutil.copyfileobj(fsrc, fdst, length)

    def copyfile(self, src: AnyPath, dst: AnyPath) -> None:
        if self.exists(dst) and self.samefile(src, dst):
            raise shutil.SameFileError(f"{src!r} and {dst!r} are the same file")
        with self.fopen(src, "rb") as source, self.fopen(dst, "wb") as target:
            self.copyfileobj(source, target)

    def copymode(self, src: AnyPath, dst: AnyPath) -> None:
        self.chmod(dst, stat.S_IMODE(self.stat(src).st_mode))

    def copystat(self, src: AnyPath, dst: AnyPath) -> None:
        status = self.stat(src)
        self.utime(dst, ns=(status.st_atime_ns, status.st_mtime_ns))
        self.chmod(dst, stat.S_IMODE(status.st_mode))

    def copy(self, src: AnyPath, dst: AnyPath) -> str:
        target = os.fsdecode(dst)
        if self.isdir(target):
            target = posixpath.join(target, posixpath.basename(os.fsdecode(src)))
        self.copyfile(src, target)
        self.copymode(src, target)
        return target

    def copy2(self, src: AnyPath, dst: AnyPath) -> str:
        target = self.copy(src, dst)
        self.copystat(src, target)
        return target

    def copytree(
        self,
        src: AnyPath,
        dst: AnyPath,
        symlinks: bool = False,
        ignore: Callable[[str, list[str]], Iterable[str]] | None = None,
    ) -> None:
        entries = list(self.scandir(src))
        ignored = set(ignore(os.fsdecode(src), [entry.name for entry in entries])) if ignore else set()
        self.makedirs(dst)
        for entry in entries:
            target = posixpath.join(os.fsdecode(dst), entry.name)
            if entry.name in ignored:
                continue
            if symlinks and entry.is_symlink():
                self.symlink(self.readlink(entry.path), target)
            elif entry.is_dir(follow_symlinks=True):
                self.copytree(entry.path, target, symlinks, ignore)
            else:
                self.copy2(entry.path, target)
        self.copystat(src, dst)
