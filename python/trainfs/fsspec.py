"""The fsspec file system for trainfs://HOST[:PORT]/FSNAME/PATH. It caches no listing, so it is coherent with mounts."""

from __future__ import annotations

import datetime
import errno
import posixpath
import stat
from collections.abc import Sequence
from typing import Any

from fsspec.implementations.local import LocalFileSystem
from fsspec.spec import AbstractFileSystem
from fsspec.utils import stringify_path

from ._connection import choose_paths
from ._fsspec_file import TrainfsFile
from ._moves import copy_file, is_same_file_system, move, real_directory
from ._native import raise_if_outage
from ._patterns import ends_with_slash, expand, is_list, is_pattern, pair_up, resembles_pattern
from ._urls import SCHEME, split_url
from .records import Stat
from .volume import Volume

__all__ = ["TrainfsFile", "TrainfsFileSystem"]

_OF_FSSPEC = ("skip_instance_cache", "use_listings_cache", "listings_expiry_time", "max_paths")
# fsspec.open() passes its keywords to the file system. These are defaults for its files.
_OF_FILES = ("block_size", "cache_type", "cache_options")
# Programs pass these whatever the protocol.
_OF_OTHER_PROTOCOLS = (
    "asynchronous",  # Zarr, which then wraps a synchronous file system
    "loop",  # with "batch_size", the other keywords of every asynchronous file system
    "batch_size",
    "client_kwargs",  # Hugging Face's datasets, for a compressed file
    "anon",  # pandas, when it retries after a PermissionError
)


def _describe(name: str, status: Stat, destination: str | None) -> dict[str, Any]:
    kind = {stat.S_IFDIR: "directory", stat.S_IFREG: "file"}.get(stat.S_IFMT(status.st_mode), "other")
    return {
        "name": name,
        "size": status.st_size,
        "type": kind,
        "islink": destination is not None,
        "created": status.st_birthtime,
        "mtime": status.st_mtime,
        "mode": status.st_mode,
        "uid": status.st_uid,
        "gid": status.st_gid,
        "ino": status.st_ino,
        "nlink": status.st_nlink,
        **({} if destination is None else {"destination": destination}),
    }


class TrainfsFileSystem(AbstractFileSystem):  # type: ignore[misc]
    """A path begins with the servers and the file system, as a path of S3 begins with its bucket.

    With `host` and `fsname`, a path that begins with a slash is one of that file system. With `paths="absolute"`, a
    path names the same file for every key. With `fsync=False`, closing a file does not wait until it is durable.
    Further keywords are options of libtrainfs(3).
    """

    protocol = "trainfs"

    def __init__(
        self,
        host: str | None = None,
        fsname: str | None = None,
        auto_mkdir: bool = True,
        *,
        paths: str | None = None,
        fsync: bool | str = True,
        **options: Any,
    ) -> None:
        super().__init__(**options)
        self.auto_mkdir = auto_mkdir
        self.fsync = str(fsync).lower() not in ("false", "0", "no", "off")  # fsspec's configuration gives strings
        self._default = (host, fsname) if host and fsname else None
        self._file_options = {name: options.pop(name) for name in _OF_FILES if name in options}
        self._options = {name: value for name, value in options.items() if name not in _OF_FSSPEC + _OF_OTHER_PROTOCOLS}
        self._options["paths"] = choose_paths(paths)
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
        self._volumes[host, fsname].check_url_path(inside)
        return self._volumes[host, fsname], inside or "/"

    def info(self, path: Any, **kwargs: Any) -> dict[str, Any]:
        volume, inside = self.resolve(path)
        try:
            status = volume.lstat(inside)
        except NotADirectoryError:
            raise FileNotFoundError(errno.ENOENT, "No such file or directory", inside) from None
        if stat.S_ISLNK(status.st_mode):
            return _describe(self._strip_protocol(path), volume.stat(inside), volume.readlink(inside))
        return _describe(self._strip_protocol(path), status, None)

    def _isfilestore(self) -> bool:
        return True

    def islink(self, path: Any) -> bool:
        volume, inside = self.resolve(path)
        return volume.islink(inside)

    def symlink(self, src: Any, dst: Any, **kwargs: Any) -> None:
        """`src` is a path of this file system, like `dst`. The link is relative, so it also works on every mount."""
        (source, existing), (target, new) = self._resolve_pair(src, dst)
        if source is not target:
            raise OSError(errno.EXDEV, "a link cannot lead to another file system", src, None, dst)
        target.symlink(posixpath.relpath(existing, real_directory(target, posixpath.dirname(new))), new)

    def link(self, src: Any, dst: Any, **kwargs: Any) -> None:
        (source, existing), (target, new) = self._resolve_pair(src, dst)
        if source is not target:
            raise OSError(errno.EXDEV, "a link cannot lead to another file system", src, None, dst)
        target.link(existing, new)

    def _resolve_pair(self, path1: Any, path2: Any) -> tuple[tuple[Volume, str], tuple[Volume, str]]:
        """Returns the same volume twice if the paths only spell the servers differently."""
        (source, from_path), (target, to_path) = self.resolve(path1), self.resolve(path2)
        if source is not target and source.fsname == target.fsname and is_same_file_system(source, target):
            target = source
        return (source, from_path), (target, to_path)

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
        # The asynchronous wrapper of fsspec needs a generator function.
        yield from super().walk(*arguments, **{"on_error": raise_if_outage, **kwargs})

    def ls(self, path: Any, detail: bool = True, **kwargs: Any) -> list[Any]:
        volume, inside = self.resolve(path)
        if not volume.isdir(inside):
            found = [self.info(path)]
        else:
            found, parent = [], self._strip_protocol(path).rstrip("/")
            for entry in sorted(volume.scandir(inside), key=lambda each: each.name):
                status, destination = entry.stat(), None
                if detail and entry.is_symlink():
                    try:
                        # A link to a directory is not listed as one, so that a walk ends and rm() stays in its tree.
                        status = entry.stat(follow_symlinks=entry.is_file(follow_symlinks=True))
                        destination = volume.readlink(entry.path)
                    except FileNotFoundError:
                        continue
                found.append(_describe(f"{parent}/{entry.name}", status, destination))
        return found if detail else [each["name"] for each in found]

    def created(self, path: Any) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(self.info(path)["created"], datetime.timezone.utc)

    def modified(self, path: Any) -> datetime.datetime:
        return datetime.datetime.fromtimestamp(self.info(path)["mtime"], datetime.timezone.utc)

    def mkdir(self, path: Any, create_parents: bool = True, **kwargs: Any) -> None:
        volume, inside = self.resolve(path)
        (volume.makedirs if create_parents else volume.mkdir)(inside, kwargs.get("mode", 0o777))

    def makedirs(self, path: Any, exist_ok: bool = False) -> None:
        volume, inside = self.resolve(path)
        volume.makedirs(inside, exist_ok=exist_ok)

    def rmdir(self, path: Any) -> None:
        volume, inside = self.resolve(path)
        volume.rmdir(inside)

    def rm_file(self, path: Any) -> None:
        volume, inside = self.resolve(path)
        (volume.rmdir if stat.S_ISDIR(volume.lstat(inside).st_mode) else volume.unlink)(inside)

    def expand_path(self, path: Any, recursive: bool = False, maxdepth: int | None = None, **kwargs: Any) -> list[str]:
        """A name that exists is literal. Any other name with `*`, `?` or `[` is a pattern."""
        return expand(self, path, recursive, maxdepth)

    def rm(self, path: Any, recursive: bool = False, maxdepth: int | None = None) -> None:
        if is_list(path) and not (path := list(path)):
            return
        for each in reversed(expand(self, path, recursive and maxdepth is not None, maxdepth, follow_links=False)):
            volume, inside = self.resolve(each)
            if recursive and maxdepth is None and stat.S_ISDIR(volume.lstat(inside).st_mode):
                volume.rmtree(inside)
            else:
                self.rm_file(each)

    def chmod(self, path: Any, mode: int) -> None:
        volume, inside = self.resolve(path)
        volume.chmod(inside, mode)

    def touch(self, path: Any, truncate: bool = True, **kwargs: Any) -> None:
        volume, inside = self.resolve(path)
        if truncate or not volume.exists(inside):
            self.open(path, "wb" if truncate else "ab").close()
        if not (truncate and self._intrans):
            volume.utime(inside)

    def pipe_file(self, path: Any, value: Any, mode: str = "overwrite", **kwargs: Any) -> None:
        with self.open(path, "xb" if mode == "create" else "wb", **kwargs) as file:
            file.write(value)

    def cp_file(self, path1: Any, path2: Any, **kwargs: Any) -> None:
        (source, from_path), (target, to_path) = self._resolve_pair(path1, path2)
        if stat.S_ISDIR(source.stat(from_path).st_mode):
            target.makedirs(to_path, exist_ok=True)
            return
        self._make_parent(target, to_path)
        copy_file(source, from_path, target, to_path, self.fsync)

    # fsspec decides by the text of a source whether it is a pattern. It takes two lists as they are.

    def copy(self, path1: Any, path2: Any, recursive: bool = False, *arguments: Any, **kwargs: Any) -> None:
        if resembles_pattern(self, path1):
            maxdepth = arguments[0] if arguments else kwargs.get("maxdepth")
            path1, path2 = pair_up(self, path1, self, path2, recursive, maxdepth)
        super().copy(path1, path2, recursive, *arguments, **kwargs)

    def get(self, rpath: Any, lpath: Any, recursive: bool = False, *arguments: Any, **kwargs: Any) -> None:
        if resembles_pattern(self, rpath):
            maxdepth = arguments[1] if arguments[1:] else kwargs.get("maxdepth")
            rpath, lpath = pair_up(self, rpath, LocalFileSystem(), lpath, recursive, maxdepth)
        super().get(rpath, lpath, recursive, *arguments, **kwargs)

    def put(self, lpath: Any, rpath: Any, recursive: bool = False, *arguments: Any, **kwargs: Any) -> None:
        if resembles_pattern(local := LocalFileSystem(), lpath):
            maxdepth = arguments[1] if arguments[1:] else kwargs.get("maxdepth")
            lpath, rpath = pair_up(local, lpath, self, rpath, recursive, maxdepth)
        super().put(lpath, rpath, recursive, *arguments, **kwargs)

    def mv(self, path1: Any, path2: Any, recursive: bool = False, maxdepth: int | None = None, **kwargs: Any) -> None:
        """Renames, so modes and links stay. One path is moved atomically, into `path2` if that is a directory."""
        if is_list(path1) or is_list(path2) or maxdepth is not None or is_pattern(self, self._strip_protocol(path1)):
            whole_trees = maxdepth is None and not is_list(path1)
            sources, targets = pair_up(self, path1, self, path2, not is_list(path1), maxdepth, follow_links=False)
            self._move_many(sources, targets, merges=whole_trees)
            return
        (source, from_path), (target, to_path) = self._resolve_pair(path1, path2)
        inode = source.lstat(from_path).st_ino
        if target.isdir(to_path):
            if source is target and inode in (target.stat(to_path).st_ino, target.lstat(to_path).st_ino):
                return
            to_path = posixpath.join(to_path, posixpath.basename(from_path))
        elif ends_with_slash(path2) and not ends_with_slash(path1):
            to_path = posixpath.join(to_path, posixpath.basename(from_path))
        self._make_parent(target, to_path)
        move(source, from_path, target, to_path)

    def _move_many(self, sources: list[str], targets: list[str], merges: bool) -> None:
        """With `merges`, the entries of each directory are among the sources, and its target may exist."""
        directories = []
        for path1, path2 in zip(sources, targets):
            (source, from_path), (target, to_path) = self._resolve_pair(path1, path2)
            status = source.lstat(from_path)
            if not (merges and stat.S_ISDIR(status.st_mode)):
                self._make_parent(target, to_path)
                move(source, from_path, target, to_path)
            elif (source, from_path) != (target, to_path):
                target.makedirs(to_path, stat.S_IMODE(status.st_mode) | stat.S_IRWXU, exist_ok=True)
                directories.append((source, from_path))
        for source, from_path in reversed(directories):
            source.rmdir(from_path)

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
        if "r" not in mode:
            self._make_parent(*self.resolve(path))
        given = {name: value for name, value in {"block_size": block_size, **kwargs}.items() if value is not None}
        return TrainfsFile(self, path, mode, **{**self._file_options, **given})
