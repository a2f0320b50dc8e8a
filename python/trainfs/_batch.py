"""Reads many files or ranges at once."""

from __future__ import annotations

import contextlib
import errno
from collections.abc import Iterator, Sequence
from typing import Any, Union

from ._native import CRead, Handle, check, library, new_bytes

# Its source is a path or an open file.
Range = tuple[Union[bytes, Handle], int, int]

_GROUP = 1024  # reads for one batch; two batches are in flight
_SIGNAL_CHECK_MS = 100


class _Batch:
    """Its reads are cancelled when it is closed, before their buffers go."""

    def __init__(self, volume: Handle, ranges: Sequence[Range]) -> None:
        self._ranges = ranges
        self._reads = (CRead * len(ranges))()
        self._buffers = [new_bytes(None, length) if length else b"" for _, _, length in ranges]
        for read, (source, offset, length), buffer in zip(self._reads, ranges, self._buffers):
            if isinstance(source, bytes):
                read.path = source
            else:
                read.file = source.address()
            if length:
                read.offset, read.length, read.buffer = offset, length, buffer
        self._handle: Handle | None = Handle(library().trainfs_batch_free, (self._reads, self._buffers, ranges))
        check(library().trainfs_batch_start(volume, self._reads, len(ranges), self._handle.out()))

    def results(self) -> Iterator[tuple[Any, bytes]]:
        while (result := library().trainfs_batch_wait(self._handle, _SIGNAL_CHECK_MS)) == -errno.ETIMEDOUT:
            pass
        check(result)
        self.close()
        return zip(self._reads, self._buffers)

    def close(self) -> None:
        self._handle = None

    def __del__(self) -> None:
        self.close()


def _run(volume: Handle, ranges: Sequence[Range]) -> list[tuple[Any, bytes]]:
    results: list[tuple[Any, bytes]] = []
    with contextlib.ExitStack() as stack:
        batches: list[_Batch] = []
        for start in range(0, len(ranges), _GROUP):
            batches.append(stack.enter_context(contextlib.closing(_Batch(volume, ranges[start : start + _GROUP]))))
            if len(batches) == 2:
                results.extend(batches.pop(0).results())
        for batch in batches:
            results.extend(batch.results())
    return results


def read_ranges(volume: Handle, ranges: Sequence[Range]) -> list[bytes | int]:
    """An integer is a negative errno."""
    return [read.result if read.result < 0 else buffer[: read.result] for read, buffer in _run(volume, ranges)]


def read_files(volume: Handle, paths: Sequence[bytes]) -> list[bytes | int]:
    """Asks for the sizes first, so that the data goes straight into the objects that it returns."""
    results: list[bytes | int] = [b""] * len(paths)
    sizes = dict.fromkeys(range(len(paths)), 0)
    for attempt in range(8):
        grown = {}
        for number, (read, buffer) in zip(sizes, _run(volume, [(paths[at], 0, size) for at, size in sizes.items()])):
            count = read.result
            results[number] = count if count < 0 else buffer[:count]
            if count == len(buffer) < read.file_size:
                # A file that keeps growing gets ever more room.
                grown[number] = read.file_size << max(attempt - 1, 0)
        if not (sizes := grown):
            break
    for number in sizes:
        results[number] = -errno.EAGAIN
    return results
