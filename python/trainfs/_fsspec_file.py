"""An open file of the fsspec file system."""

from __future__ import annotations

import errno
import io
import os
import posixpath
import uuid
from typing import TYPE_CHECKING, Any

from fsspec.caching import ReadAheadCache
from fsspec.spec import AbstractBufferedFile

if TYPE_CHECKING:
    from .fsspec import TrainfsFileSystem

_READ_BLOCK_BYTES = 64 << 10  # the library reads ahead by itself
_WRITE_BLOCK_BYTES = 8 << 20
_LINE_BYTES = 8192


class TrainfsFile(AbstractBufferedFile):  # type: ignore[misc]
    """Behaves like a buffered file of a mount, and close() also makes it durable.

    In a transaction it is written under another name until the commit.
    """

    closed: bool
    loc: int
    size: int
    buffer: io.BytesIO  # what is not yet written; it ends at `loc`

    def __init__(
        self,
        fs: TrainfsFileSystem,
        path: str,
        mode: str = "rb",
        block_size: int | str | None = None,
        autocommit: bool = True,
        **kwargs: Any,
    ) -> None:
        self._volume, self._final = fs.resolve(path)
        self._written = self._final
        if not autocommit and ("w" in mode or "x" in mode):
            self._written = posixpath.join(posixpath.dirname(self._final), f".partial.{uuid.uuid4().hex}")
        self._file = self._volume.fopen(self._written, mode)
        writes = self._file.writable()
        kwargs["size"] = None if writes else self._file.fgetsize()
        if block_size in (None, 0, "default"):
            block_size = _WRITE_BLOCK_BYTES if writes else _READ_BLOCK_BYTES
        super().__init__(fs, path, "wb" if writes else "rb", block_size, autocommit, **kwargs)
        self.mode = mode if writes else "rb"
        self.loc = self._file.tell()
        if "r" in mode and writes:
            self.size = self._file.fgetsize()

    def readable(self) -> bool:
        return not self.closed and self._file.readable()

    def writable(self) -> bool:
        return not self.closed and self._file.writable()

    def seekable(self) -> bool:
        return not self.closed

    def _require(self, is_allowed: bool = True, action: str = "") -> None:
        if self.closed:
            raise ValueError(f"I/O operation on the closed file {self.path}")
        if not is_allowed:
            raise io.UnsupportedOperation(f"cannot {action} {self.path}: it is open with the mode {self.mode!r}")

    def seek(self, loc: int, whence: int = os.SEEK_SET) -> int:
        if whence not in (os.SEEK_SET, os.SEEK_CUR, os.SEEK_END):
            raise ValueError(f"invalid whence {whence}: expected 0, 1 or 2")
        self.flush()
        position = int(loc) + (self._current_size() if whence == os.SEEK_END else self.loc * whence)
        if position < 0:
            raise _NegativePosition(errno.EINVAL, "cannot seek before the start of the file", self.path)
        self.loc = position
        return position

    def _current_size(self) -> int:
        size = self._file.fgetsize()
        if not self._file.writable() and size != self.size:
            self.cache = ReadAheadCache(self.blocksize, self._fetch_range, size)
        self.size = size
        return size

    def _fetch_range(self, start: int, end: int) -> bytes:
        return self._file.pread(max(end - start, 0), start)

    def read(self, length: int | None = -1) -> bytes:
        self._require(self._file.readable(), "read")
        wanted = 1 << 62 if length is None or length < 0 else int(length)
        if self._file.writable():
            self.flush()
            data = self._file.pread(wanted, self.loc)
        else:
            # The file may have grown.
            end = min(self.loc + wanted, self.size if self.loc + wanted <= self.size else self._current_size())
            data = self.cache._fetch(self.loc, end) if end > self.loc else b""
        self.loc += len(data)
        return data

    def read1(self, length: int = -1) -> bytes:
        """Does not ask for the size while there is data to return."""
        length = _READ_BLOCK_BYTES if length < 0 else length
        known = 0 if self._file.writable() else self.size - self.loc
        return self.read(min(length, known) if known > 0 else length)

    def readline(self, size: int | None = -1) -> bytes:
        line = bytearray()
        while not line.endswith(b"\n"):
            piece = self.read1(_LINE_BYTES if size is None or size < 0 else min(size - len(line), _LINE_BYTES))
            if not piece:
                break
            used = piece.find(b"\n") + 1 or len(piece)
            self.loc -= len(piece) - used
            line += piece[:used]
        return bytes(line)

    def readlines(self, hint: int | None = -1) -> list[bytes]:
        if hint is None or hint <= 0:
            return io.BytesIO(self.read()).readlines()
        return io.IOBase.readlines(self, hint)

    def write(self, data: Any) -> int:
        self._require(self._file.writable(), "write")
        count = self.buffer.write(data)
        self.loc += count
        if self.buffer.tell() >= self.blocksize:
            self.flush()
        return count

    def flush(self, force: bool = False) -> None:
        """Makes what was written visible to all clients."""
        self._require()
        if not self._file.writable() or not (data := self.buffer.getvalue()):
            return
        if "a" in self.mode:
            self.buffer = io.BytesIO()  # first, because a failed append must not be repeated
            self._file.write(data)
            self.loc = self._file.tell()
        else:
            self._file.pwrite(data, self.loc - len(data))
            self.buffer = io.BytesIO()

    def truncate(self, size: int | None = None) -> int:
        self._require(self._file.writable(), "truncate")
        self.flush()
        return self._file.truncate(self.loc if size is None else size)

    def fsync(self) -> None:
        """In place of os.fsync(), which needs a descriptor."""
        self.flush()
        self._file.fsync()

    def close(self) -> None:
        if self.closed or getattr(self, "_unclosable", False):
            return
        try:
            if not self._file.writable():
                super().close()
            elif not self._file.is_being_abandoned():
                self.flush()
                if self.fs.fsync or self._written != self._final:
                    self._file.fsync()
        finally:
            self.closed = True
            self._file.close()

    def commit(self) -> None:
        self.close()  # a compressor does not close the file that it wraps
        if self._written != self._final:
            self._volume.rename(self._written, self._final, flags=int("x" in self.mode))

    def discard(self) -> None:
        if self._written != self._final:
            self._volume.unlink(self._written)

    def __hash__(self) -> int:
        return id(self) if self._file.writable() else int(super().__hash__())


class _NegativePosition(OSError, ValueError):
    """A file of a mount raises OSError, which zipfile relies on. Other files of fsspec raise ValueError."""
