"""The fsspec file system for trainfs://HOST[:PORT]/FSNAME/PATH. It caches no listing, so it is coherent with mounts."""

from __future__ import annotations

import datetime
import errno
import posixpath
import stat
import uuid
from collections.abc import Sequence
from typing import Any

from fsspec.spec import AbstractBufferedFile, AbstractFileSystem
from fsspec.utils import stringify_path

from ._native import raise_if_outage
from ._urls import SCHEME, split_url
from .records import Stat
from .volume import Volume

_READ_BLOCK_BYTES = 64 << 10  # the library reads ahead by itself
_WRITE_BLOCK_BYTES = 8 << 20
_OF_FSSPEC = ("skip_instance_cache", "use_listings_cache", "listings_expiry_time", "max_paths")


def _describe(name: str, status: Stat, is_link: bool) -> dict[str, Any]:
    kind = {stat.S_IFDIR: "directory", stat.S_IFREG: "file"}.get(stat.S_IFMT(status.st_mode), "other")
    return {
        "name": name,
        "size": status.st_size,
        "type": kind,
        "islink": is_link,
        "created": status.st_birthtime,
        "mtime": status.st_mtime,
        "mode": status.st_mode,
        "uid": status.st_uid,
        "gid": status.st_gid,
        "ino": status.st_ino,
        "nlink": status.st_nlink,
    }


class TrainfsFileSystem(AbstractFileSystem):  # type: ignore[misc]
    """A path begins with the servers and the file system, as a path of S3 begins with its bucket.

    With `host` and `fsname`, a path that begins with a slash is one of that file system. Further keywords are options
    of libtrainfs(3).
    """

    protocol = "trainfs"

    def __init__(
        self, host: str | None = None, fsname: str | None = None, auto_mkdir: bool = True, **options: Any
    ) -> None:
        super().__init__(**options)
        self.auto_mkdir = auto_mkdir
        self._default = (host, fsname) if host and fsname else None
        self._options = {name: value for name, value in options.items() if name not in _OF_FSSPEC}
        self._volumes: dict[tuple[str, str], Volume] = {}

    @classmethod
    def _strip_protocol(cls, path: Any) -> Any:
        if isinstance(path, list):
            return [cls._strip_protocol(each) for each in path]
        text = stringify_path(path).removeprefix(SCHEME)
        return text.rstrip("/") or text[:1]

    @classmethod
    def _parent(cls, path: Any) -> str:
        return str(posixpath.dirname(cls._strip_protocol(path)))

    def resolve(self, path: Any) -> tuple[Volume, str]:
        """Returns the volume of a path, and the path in it."""
        inside = self._strip_protocol(path)
        if self._default and inside[:1] in ("", "/"):
            host, fsname = self._default
        else:
            host, fsname, inside = split_url(inside)
        if (host, fsname) not in self._volumes:
            self._volumes.setdefault((host, fsname), Volume(host, fsname, **self._options).mount())
        return self._volumes[host, fsname], inside or "/"

    def info(self, path: Any, **kwargs: Any) -> dict[str, Any]:
        volume, inside = self.resolve(path)
        try:
            status = volume.lstat(inside)
        except NotADirectoryError:
            raise FileNotFoundError(errno.ENOENT, "No such file or directory", inside) from None
        is_link = stat.S_ISLNK(status.st_mode)
        return _describe(self._strip_protocol(path), volume.stat(inside) if is_link else status, is_link)

    # The inherited versions of these five would take a failure of the servers for a missing file.

    def exists(self, path: Any, **kwargs: Any) -> bool:
        volume, inside = self.resolve(path)
        return volume.exists(inside)

    def lexists(self, path: Any, **kwargs: Any) -> bool:
        volume, inside = self.resolve(path)
        return volume.exists(inside) or volume.islink(inside)

    def isdir(self, path: Any) -> bool:
        volume, inside = self.resolve(path)
        return volume.isdir(inside)

    def isfile(self, path: Any) -> bool:
        volume, inside = self.resolve(path)
        return volume.isfile(inside)

    def walk(self, *arguments: Any, **kwargs: Any) -> Any:
        return super().walk(*arguments, **{"on_error": raise_if_outage, **kwargs})

    def ls(self, path: Any, detail: bool = True, **kwargs: Any) -> list[Any]:
        volume, inside = self.resolve(path)
        if not volume.isdir(inside):
            found = [self.info(path)]
        else:
            found, parent = [], self._strip_protocol(path).rstrip("/")
            for entry in sorted(volume.scandir(inside), key=lambda each: each.name):
                # A link to a directory is not listed as one, so that a walk ends and rm() stays in its tree.
                status = entry.stat(follow_symlinks=entry.is_symlink() and entry.is_file(follow_symlinks=True))
                found.append(_describe(f"{parent}/{entry.name}", status, entry.is_symlink()))
        return found if detail else [each["name"] for each in found]

    def created(self, path: Any) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(self.info(path)["created"], datetime.timezone.utc)

    def modified(self, path: Any) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(self.info(path)["mtime"], datetime.timezone.utc)

    def mkdir(self, path: Any, create_parents: bool = True, **kwargs: Any) -> None:
        volume, inside = self.resolve(path)
        (volume.makedirs if create_parents else volume.mkdir)(inside)

    def makedirs(self, path: Any, exist_ok: bool = False) -> None:
        volume, inside = self.resolve(path)
        volume.makedirs(inside, exist_ok=exist_ok)

    def rmdir(self, path: Any) -> None:
        volume, inside = self.resolve(path)
        volume.rmdir(inside)

    def rm_file(self, path: Any) -> None:
        volume, inside = self.resolve(path)
        (volume.rmdir if stat.S_ISDIR(volume.lstat(inside).st_mode) else volume.unlink)(inside)

    def rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        for each in reversed(self.expand_path(path, recursive=recursive and maxdepth is not None, maxdepth=maxdepth)):
            volume, inside = self.resolve(each)
            if recursive and maxdepth is None and stat.S_ISDIR(volume.lstat(inside).st_mode):
                volume.rmtree(inside)
            else:
                self.rm_file(each)

    def chmod(self, path: Any, mode: int) -> None:
        volume, inside = self.resolve(path)
        volume.chmod(inside, mode)

    def touch(self, path: Any, truncate: bool = True, **kwargs: Any) -> None:
        self.open(path, "wb" if truncate else "ab").close()
        volume, inside = self.resolve(path)
        volume.utime(inside)

    def cp_file(self, path1: Any, path2: Any, **kwargs: Any) -> None:
        (source, from_path), (target, to_path) = self.resolve(path1), self.resolve(path2)
        if stat.S_ISDIR(source.stat(from_path).st_mode):
            target.makedirs(to_path, exist_ok=True)
            return
        self._make_parent(target, to_path)
        if source is target:
            source.copyfile(from_path, to_path)
            return
        with source.fopen(from_path) as original, target.fopen(to_path, "w") as copy:
            source.copyfileobj(original, copy)

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **kwargs: Any) -> None:
        """One path is moved by an atomic rename."""
        if not isinstance(path1, list) and not isinstance(path2, list) and maxdepth is None and self.exists(path1):
            (source, from_path), (target, to_path) = self.resolve(path1), self.resolve(path2)
            if source is target and not target.isdir(to_path) and not str(path2).endswith("/"):
                self._make_parent(target, to_path)
                source.rename(from_path, to_path)
                return
        super().mv(path1, path2, recursive=recursive, maxdepth=maxdepth, **kwargs)

    def cat_file(self, path: Any, start: int | None = None, end: int | None = None, **kwargs: Any) -> bytes:
        volume, inside = self.resolve(path)
        with volume.fopen(inside) as file:
            begin, stop, _ = slice(start, end).indices(file.fgetsize())
            return file.pread(max(stop - begin, 0), begin)

    def cat(self, path: Any, recursive: bool = False, on_error: str = "raise", **kwargs: Any) -> Any:
        """Reads several files concurrently."""
        if kwargs or not isinstance(path, list):
            return super().cat(path, recursive=recursive, on_error=on_error, **kwargs)
        paths = self.expand_path(path, recursive=recursive)
        results = {}
        for volume, items in self._by_volume(paths).items():
            values = volume.read_many([inside for _, inside in items], return_errors=on_error != "raise")
            results.update({paths[number]: value for (number, _), value in zip(items, values)})
        return {name: value for name, value in results.items() if on_error != "omit" or isinstance(value, bytes)}

    def cat_ranges(
        self, paths: list[Any], starts: Any, ends: Any, max_gap: None = None, on_error: str = "return", **kwargs: Any
    ) -> list[Any]:
        """Reads the ranges concurrently."""
        bounded = all(
            isinstance(edges, list)
            and len(edges) == len(paths)
            and all(each is not None and each >= 0 for each in edges)
            for edges in (starts, ends)
        )
        if not bounded or max_gap is not None:
            return list(super().cat_ranges(paths, starts, ends, max_gap, on_error, **kwargs))
        results: list[Any] = [None] * len(paths)
        for volume, items in self._by_volume(paths).items():
            ranges = [(inside, starts[number], max(ends[number] - starts[number], 0)) for number, inside in items]
            for (number, _), value in zip(items, volume.read_ranges(ranges, return_errors=on_error == "return")):
                results[number] = value
        return results

    def _by_volume(self, paths: Sequence[Any]) -> dict[Volume, list[tuple[int, str]]]:
        groups: dict[Volume, list[tuple[int, str]]] = {}
        for number, path in enumerate(paths):
            volume, inside = self.resolve(path)
            groups.setdefault(volume, []).append((number, inside))
        return groups

    def _make_parent(self, volume: Volume, inside: str) -> None:
        if self.auto_mkdir and not volume.exists(parent := posixpath.dirname(inside)):
            volume.makedirs(parent, exist_ok=True)

    def _open(self, path: str, mode: str = "rb", block_size: int | None = None, **kwargs: Any) -> TrainfsFile:
        if mode not in ("rb", "wb", "ab", "xb"):
            raise NotImplementedError(f"the mode {mode!r} is not supported; use trainfs.Volume.fopen()")
        if mode != "rb":
            self._make_parent(*self.resolve(path))
        return TrainfsFile(self, path, mode, block_size, **kwargs)


class TrainfsFile(AbstractBufferedFile):  # type: ignore[misc]
    """In a transaction it is written under another name until the commit."""

    def __init__(
        self,
        fs: TrainfsFileSystem,
        path: str,
        mode: str = "rb",
        block_size: int | None = None,
        autocommit: bool = True,
        **kwargs: Any,
    ) -> None:
        self._volume, self._final = fs.resolve(path)
        self._written = self._final
        if not autocommit and mode in ("wb", "xb"):
            self._written = posixpath.join(posixpath.dirname(self._final), f".partial.{uuid.uuid4().hex}")
        self._file = self._volume.fopen(self._written, mode)
        kwargs["size"] = self._file.fgetsize() if mode == "rb" else None
        block_size = block_size or (_READ_BLOCK_BYTES if mode == "rb" else _WRITE_BLOCK_BYTES)
        super().__init__(fs, path, mode, block_size, autocommit, **kwargs)

    def _fetch_range(self, start: int, end: int) -> bytes:
        return self._file.pread(max(end - start, 0), start)

    def _upload_chunk(self, final: bool = False) -> bool:
        self._file.write(self.buffer.getvalue())
        if final and self._written != self._final:
            self._file.fsync()
        return True

    def close(self) -> None:
        try:
            super().close()
        finally:
            if self.closed and hasattr(self, "_file"):
                self._file.close()

    def commit(self) -> None:
        if self._written != self._final:
            self._volume.rename(self._written, self._final, flags=int(self.mode == "xb"))

    def discard(self) -> None:
        if self._written != self._final:
            self._volume.unlink(self._written)
