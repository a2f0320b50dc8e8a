"""Where a dataset reads from: a volume, or any path of this machine, such as a mount."""

from __future__ import annotations

import collections
import contextlib
import functools
import io
import itertools
import json
import mmap
import os
import subprocess
from collections.abc import Iterable, Iterator, Sequence
from typing import Any, Protocol

from ._shared_reads import LocalFile, SharedReads
from ._urls import SCHEME, split_url
from .volume import Volume

# POSIX_FADV_WILLNEED reads no more than the mount's read-ahead size. The small steps get what the large ones have left.
_ADVICE_STEPS = (1 << 20, 128 << 10)
_LARGE_BYTES, _RANGES_IN_FLIGHT = 32 << 10, 16  # for smaller ranges, advice would double the cost of a cached read
_STREAMED_BYTES_MIN = 1 << 20  # only a tiny stream_after makes a mount stream smaller files
_RELEASED = "released=1"  # a line of the layout


class Storage(Protocol):
    def read_files(self, paths: Sequence[str]) -> list[bytes]: ...

    def open(self, path: str) -> Any:
        """Returns a file for read_ranges(). It is closed when the last reference goes."""

    def read_ranges(self, ranges: Sequence[tuple[Any, int, int]]) -> list[bytes]: ...

    def status(self, subject: Any) -> Any:
        """Takes a path or an open file, and returns what os.stat() does."""

    def map(self, file: Any) -> Any:
        """Returns the content as memory that processes share, or None."""

    def read_ahead(self, file: Any, offset: int, length: int) -> None:
        """Starts to bring the range into the page cache, if there is one."""

    def expect_random_reads(self, file: Any) -> None:
        """Keeps the kernel from reading beyond the samples."""

    def scandir(self, path: str) -> Iterable[Any]: ...

    def is_released(self, path: str) -> bool:
        """True if any read of the file would first download all of it from a bucket."""

    def bytes_by_node(self, paths: Sequence[str]) -> list[tuple[int, dict[str, int]]]:
        """Returns the size of each file, and how much of it each node stores."""


class VolumeStorage:
    def __init__(self, volume: Volume) -> None:
        self._volume = volume

    def read_files(self, paths: Sequence[str]) -> list[bytes]:
        return self._volume.read_many(paths)

    def open(self, path: str) -> Any:
        return self._volume.open(path)

    def read_ranges(self, ranges: Sequence[tuple[Any, int, int]]) -> list[bytes]:
        return self._volume.read_ranges(ranges)

    def status(self, subject: Any) -> Any:
        return self._volume.stat(subject) if isinstance(subject, str) else subject.fstat()

    def map(self, file: Any) -> Any:
        return None

    def read_ahead(self, file: Any, offset: int, length: int) -> None:
        pass

    def expect_random_reads(self, file: Any) -> None:
        pass

    def scandir(self, path: str) -> Iterable[Any]:
        return self._volume.scandir(path)

    def is_released(self, path: str) -> bool:
        return _RELEASED in self._volume.get_layout(path).splitlines()

    def bytes_by_node(self, paths: Sequence[str]) -> list[tuple[int, dict[str, int]]]:
        found = []
        for blocks in map(self._volume.locate, paths):
            stored: collections.Counter[str] = collections.Counter()
            for block in blocks:
                stored.update({copy.node: block.length for copy in block.copies})
            found.append((sum(block.length for block in blocks), dict(stored)))
        return found


class MountStorage:
    def __init__(self) -> None:
        self._shared = SharedReads()
        self._last_file_bytes = _STREAMED_BYTES_MIN

    def read_files(self, paths: Sequence[str]) -> list[bytes]:
        return [self._read_file(path) for path in paths]

    def _read_file(self, path: str) -> bytes:
        """Among small files, no system call is spent on asking whether the mount streams them."""
        file, shared = LocalFile(path), None
        if self._last_file_bytes >= _STREAMED_BYTES_MIN or self._shared.is_forced:
            size = os.fstat(file.fileno()).st_size
            if size >= _LARGE_BYTES and self._shared.accepts(file):
                shared = self._shared.read([(file, 0, size)])
        data = shared[0] if shared else file.readall()
        self._last_file_bytes = len(data)
        return data

    def expect_dataset(self, total_bytes: int) -> None:
        """The mount cannot tell, because a dataset opens its shards before it reads much, and in each worker."""
        self._shared.dataset_bytes = total_bytes

    def open(self, path: str) -> Any:
        """Small reads and read-ahead need the page cache, which a mount grants to the second handle of a file."""
        file = LocalFile(path)
        if os.fstat(file.fileno()).st_size < _STREAMED_BYTES_MIN:
            return file
        file.renew_offer()
        return LocalFile(path) if file.offer and file.offer.is_streamed and file.offer.stream_after else file

    def read_ranges(self, ranges: Sequence[tuple[Any, int, int]]) -> list[bytes]:
        is_large = any(length >= _LARGE_BYTES for _, _, length in ranges[:_RANGES_IN_FLIGHT])
        if is_large or self._shared.is_forced:
            shared = set(filter(self._shared.accepts, {file for file, _, _ in ranges}))
            if shared and (contents := self._shared.read([each for each in ranges if each[0] in shared])):
                first = iter(contents)
                second = iter(self._read_plainly([each for each in ranges if each[0] not in shared], is_large))
                return [next(first if file in shared else second) for file, _, _ in ranges]
        return self._read_plainly(ranges, is_large)

    def _read_plainly(self, ranges: Sequence[tuple[Any, int, int]], is_large: bool) -> list[bytes]:
        return [
            data if len(data := os.pread(file.fileno(), length, offset)) == length else self._rest(file, offset, length)
            for file, offset, length in (self._announced(ranges) if is_large and len(ranges) > 1 else ranges)
        ]

    @staticmethod
    def _announced(ranges: Sequence[tuple[Any, int, int]]) -> Iterator[tuple[Any, int, int]]:
        """Keeps the next ranges in flight, so that no server's link idles while all threads wait for another."""
        ahead = iter(ranges)
        for number, each in enumerate(ranges):
            for file, offset, length in itertools.islice(ahead, 1 if number else _RANGES_IN_FLIGHT):
                if length:  # 0 would mean the rest of the file
                    with contextlib.suppress(OSError):
                        os.posix_fadvise(file.fileno(), offset, length, os.POSIX_FADV_WILLNEED)
            yield each

    def _rest(self, file: io.FileIO, offset: int, length: int) -> bytes:
        return b"".join(self._pieces(file, offset, length))

    def status(self, subject: Any) -> Any:
        return os.stat(subject if isinstance(subject, str) else subject.fileno())

    def map(self, file: Any) -> Any:
        try:
            return mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ)
        except OSError:  # not every file system can
            return None

    def read_ahead(self, file: Any, offset: int, length: int) -> None:
        file.is_read_ahead = True
        with contextlib.suppress(OSError):
            for step in _ADVICE_STEPS:
                for at in range(offset, offset + length, step):
                    os.posix_fadvise(file.fileno(), at, min(step, offset + length - at), os.POSIX_FADV_WILLNEED)

    def expect_random_reads(self, file: Any) -> None:
        with contextlib.suppress(OSError):
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_RANDOM)

    @staticmethod
    def _pieces(file: io.FileIO, offset: int, length: int) -> Iterator[bytes]:
        """One system call reads less than 2 GiB."""
        while length and (piece := os.pread(file.fileno(), length, offset)):
            yield piece
            offset, length = offset + len(piece), length - len(piece)

    def scandir(self, path: str) -> Iterable[Any]:
        with os.scandir(path) as entries:
            return list(entries)

    def is_released(self, path: str) -> bool:
        with contextlib.suppress(OSError):  # an older client
            if os.getxattr(path, "system.trainfs.maybe_released") == b"0":  # this needs no request to the MDS
                return False
        try:
            return _RELEASED in os.getxattr(path, "trainfs.layout").decode().splitlines()
        except OSError:  # another file system
            return False

    def bytes_by_node(self, paths: Sequence[str]) -> list[tuple[int, dict[str, int]]]:
        """Nothing is known without `tfs`, or on another file system."""
        names = b"".join(os.fsencode(os.path.abspath(path)) + b"\n" for path in paths)
        command = ["tfs", "locate", "--json", "--files-from", "-"]
        try:
            lines = subprocess.run(command, input=names, capture_output=True, check=True).stdout
        except (OSError, subprocess.CalledProcessError):
            return [(0, {}) for _ in paths]
        found = {}
        for file in json.loads(lines):
            stored: collections.Counter[str] = collections.Counter()
            for stripe in (stripe for extent in file["ranges"] for stripe in extent["stripes"]):
                stored.update({copy["node"]: stripe["bytes"] for copy in stripe["copies"]})
            found[file["path"]] = (file["size"], dict(stored))
        return [found.get(os.path.abspath(path), (0, {})) for path in paths]


@functools.cache
def _shared_volume(host: str, fsname: str) -> Volume:
    return Volume(host, fsname).mount()


def open_storage(path: str | os.PathLike[str], volume: Volume | None) -> tuple[Storage, str]:
    """Returns the storage, and the path in it."""
    text = os.fspath(path)
    if text.startswith(SCHEME):
        host, fsname, text = split_url(text)
        volume = volume or _shared_volume(host, fsname)
        volume.check_url_path(text)
    return (MountStorage() if volume is None else VolumeStorage(volume)), text
