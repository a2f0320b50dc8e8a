"""Decoded row groups in memory that a process shares with its DataLoader workers. Thread-safe.

The memory is a sparse memfd, so it needs no /dev/shm and ends with its last process. It has a table with the offset
of each row group, and then a log of records. Writers append at the head and free the pages at the tail. No offset is
used twice, so a record is valid exactly if its data is beyond the tail.

Each change takes effect by the store of one word, and the kernel releases the locks of a dead process. So a worker
may be killed at any time.
"""

from __future__ import annotations

import collections
import contextlib
import ctypes
import fcntl
import itertools
import mmap
import multiprocessing.context
import multiprocessing.reduction
import os
import struct
import weakref
from collections.abc import Iterator
from typing import Any, NamedTuple

ALIGNMENT = 64  # as Arrow prefers
_HEAD, _TAIL, _ROWS, _LIMITS, _TABLE = 0, 1, 2, 3, 6  # numbers of words; _ROWS counts all rows ever appended
_WRITER, _GATE, _READERS, _GROUPS = range(4)  # bytes to lock; the gate stops new readers from starving an eviction
_RECORD = struct.Struct("qq48x")  # precedes the data: its aligned length, and _ROWS before it
_FLOCK = struct.Struct("hhqqi4x")
_F_OFD_SETLK, _F_OFD_SETLKW, _MFD_CLOEXEC = 37, 38, 1  # Python lacks these if it was built for an old glibc
_FILE_BYTES = 1 << 62
_SPARE_MAPPED_BYTES = 1 << 30

_lock_descriptors: set[int] = set()


def _close_inherited_locks() -> None:
    while _lock_descriptors:
        os.close(_lock_descriptors.pop())


os.register_at_fork(after_in_child=_close_inherited_locks)


def _lock(descriptor: int, kind: int, start: int, length: int = 1, wait: bool = True) -> bool:
    try:
        fcntl.fcntl(descriptor, _F_OFD_SETLKW if wait else _F_OFD_SETLK, _FLOCK.pack(kind, 0, start, length, 0))
    except BlockingIOError:
        return False
    return True


def _round_up(number: int, unit: int) -> int:
    return number + -number % unit


def _write_aligned(descriptor: int, pieces: list[memoryview], offset: int) -> None:
    """It makes few system calls, because the thread may have to wait for the GIL after each."""
    rest = collections.deque(each for piece in pieces for each in (piece, memoryview(bytes(-len(piece) % ALIGNMENT))))
    os.lseek(descriptor, offset, os.SEEK_SET)
    while rest:
        written = os.writev(descriptor, list(itertools.islice(rest, os.sysconf("SC_IOV_MAX"))))
        while rest and written >= len(rest[0]):
            written -= len(rest.popleft())
        if written:
            rest[0] = rest[0][written:]


class Limits(NamedTuple):
    """The cache holds `rows` rows, but no less than `bytes_min`, and no more than `bytes_max` or one record."""

    rows: int
    bytes_min: int
    bytes_max: int


class SharedCache:
    def __init__(self, groups: int, limits: Limits, inherited: Any = None) -> None:
        if inherited is not None:
            self._descriptor: int = inherited.detach()
            os.set_inheritable(self._descriptor, False)
        else:
            self._descriptor = ctypes.CDLL(None, use_errno=True).memfd_create(b"trainfs-parquet", _MFD_CLOEXEC)
            if self._descriptor < 0:
                code = ctypes.get_errno()
                raise OSError(code, f"cannot create shared memory for Parquet row groups: {os.strerror(code)}")
            os.ftruncate(self._descriptor, _FILE_BYTES)
        weakref.finalize(self, os.close, self._descriptor).atexit = False  # daemon threads may still use it
        self._groups, self._begin = groups, _round_up(8 * (_TABLE + groups), mmap.PAGESIZE)
        self._words = memoryview(mmap.mmap(self._descriptor, self._begin)).cast("q")
        self.offsets = self._words[_TABLE:]  # of the data of each row group
        self._mapping: tuple[mmap.mmap, int] | None = None
        if inherited is None:
            self._words[_HEAD] = self._words[_TAIL] = self._begin
            self.set_limits(limits)

    def __reduce__(self) -> tuple[Any, ...]:
        """A spawned process shares the memory. Any other copy starts empty."""
        is_spawning = multiprocessing.context.get_spawning_popen() is not None
        inherited = multiprocessing.reduction.DupFd(self._descriptor) if is_spawning else None
        return SharedCache, (self._groups, self.limits, inherited)

    @property
    def limits(self) -> Limits:
        return Limits(*self._words[_LIMITS:_TABLE])

    def set_limits(self, limits: Limits) -> None:
        for word, value in enumerate(limits, _LIMITS):
            self._words[word] = value

    @property
    def has_evicted(self) -> bool:
        return self._words[_TAIL] > self._begin

    @contextlib.contextmanager
    def _lock_owner(self) -> Iterator[int]:
        """Locks of a new open file description exclude other threads as well as other processes."""
        descriptor = os.open(f"/proc/self/fd/{self._descriptor}", os.O_RDWR)
        _lock_descriptors.add(descriptor)
        try:
            yield descriptor
        finally:
            _lock(descriptor, fcntl.F_UNLCK, 0, 0)  # a new child process may still have the descriptor
            _lock_descriptors.discard(descriptor)
            os.close(descriptor)

    @contextlib.contextmanager
    def reading(self) -> Iterator[int]:
        """Yields the tail, and delays evictions. The caller must not claim or append meanwhile."""
        with self._lock_owner() as owner:
            _lock(owner, fcntl.F_RDLCK, _GATE, 2)
            _lock(owner, fcntl.F_UNLCK, _GATE)
            yield self._words[_TAIL]

    @contextlib.contextmanager
    def claim(self, group: int, wait: bool) -> Iterator[bool]:
        """Yields whether the caller is now the only thread that may decode the row group."""
        with self._lock_owner() as owner:
            yield _lock(owner, fcntl.F_WRLCK, _GROUPS + group, wait=wait)

    def find(self, group: int) -> int:
        """Returns the offset of the data, or 0. Outside of reading(), that is only a hint."""
        offset = self.offsets[group]
        return offset if offset > self._words[_TAIL] else 0

    def _header(self, offset: int) -> tuple[int, ...]:
        return _RECORD.unpack(os.pread(self._descriptor, _RECORD.size, offset))

    def rows_since(self, offset: int | None = None) -> int:
        """Counts the rows of this record and of the newer ones, or of all. Call it within reading()."""
        return self._words[_ROWS] - self._header(offset - _RECORD.size if offset else self._words[_TAIL])[1]

    def mapping(self) -> tuple[mmap.mmap, int]:
        """Returns memory with all records that were found before, and its offset. Use it only within reading()."""
        mapping, head, tail = self._mapping, self._words[_HEAD], self._words[_TAIL]
        if mapping is None or mapping[1] + len(mapping[0]) < head:
            base = tail - tail % mmap.PAGESIZE
            length = 2 * (head - base) + _SPARE_MAPPED_BYTES
            mapping = self._mapping = mmap.mmap(self._descriptor, length, access=mmap.ACCESS_READ, offset=base), base
        return mapping

    def copy(self, offset: int) -> memoryview:
        """Call it within reading()."""
        memory, base = self.mapping()
        return memoryview(memory[offset - base : offset - base + self._header(offset - _RECORD.size)[0]])

    def append(self, group: int, rows: int, pieces: list[memoryview]) -> None:
        words, length = self._words, sum(_round_up(len(piece), ALIGNMENT) for piece in pieces)
        with self._lock_owner() as owner:
            _lock(owner, fcntl.F_WRLCK, _WRITER)
            head = words[_HEAD]
            offset = head + _RECORD.size
            self._evict(owner, self._tail_for(offset + length, words[_ROWS] + rows))
            _write_aligned(owner, [memoryview(_RECORD.pack(length, words[_ROWS])), *pieces], head)
            words[_HEAD] = offset + length
            words[_ROWS] += rows
        self.offsets[group] = offset  # after the unlock, which orders it behind the data on every CPU

    def _tail_for(self, head: int, rows: int) -> int:
        tail, limits = self._words[_TAIL], self.limits
        while tail < self._words[_HEAD] and head - tail > limits.bytes_min:
            length, rows_before = self._header(tail)
            if rows - rows_before <= limits.rows and head - tail <= limits.bytes_max:
                break
            tail += _RECORD.size + length
        return tail

    def _evict(self, owner: int, tail: int) -> None:
        if tail == self._words[_TAIL]:
            return
        low, high = (each - each % mmap.PAGESIZE for each in (self._words[_TAIL], tail))
        _lock(owner, fcntl.F_WRLCK, _GATE)
        _lock(owner, fcntl.F_WRLCK, _READERS)
        self._words[_TAIL] = tail
        _lock(owner, fcntl.F_UNLCK, _GATE, 2)
        if low < high:
            with mmap.mmap(self._descriptor, high - low, offset=low) as pages:
                pages.madvise(mmap.MADV_REMOVE)
