"""An open file of a volume."""

from __future__ import annotations

import ctypes
import errno
import io
import os
from typing import Any

from ._attributes import Subject
from ._calls import CALLER, interruption
from ._native import AnyPath, Handle, Pointer, check, library, new_bytes, unsigned
from .records import Stat

_KEEP_SIZE, _PUNCH_HOLE, _ZERO_RANGE = 0x01, 0x02, 0x10  # of fallocate(2)
_BLIND_READ_MAX = 1 << 24  # before a larger read, it asks how much there is
_PIECE_BYTES = 16 << 20  # what the library writes at once, and appends atomically


def _piece(data: Any, view: memoryview, start: int, size: int) -> object:
    """Returns the argument for a write. It is a copy if the caller could change or free the data during the call."""
    if isinstance(data, bytes):
        return Pointer(ctypes.c_void_p((ctypes.cast(ctypes.c_char_p(data), ctypes.c_void_p).value or 0) + start), data)
    part = view.cast("B")[start : start + size]
    return part.tobytes() if part.readonly or CALLER.is_interruptible() else (ctypes.c_char * size).from_buffer(part)


class File(io.RawIOBase):
    """Binary and unbuffered. Wrap it in io.BufferedReader or io.TextIOWrapper for small reads or for text.

    Threads can share pread() and pwrite(). The other methods use one position.
    """

    def __init__(self, fd: File | Handle, path: AnyPath | None = None, mode: str | None = None, flags: int = 0) -> None:
        """Volume.open() and Volume.fopen() make files. File(volume.open(...)) takes one over, as in gfapi."""
        self._handle: Handle | None = None
        self._position = 0
        self._has_interrupted_append = False
        if isinstance(fd, File):
            self._handle, self._position = fd.handle(), fd._position
            path, mode, flags = path or fd.name, mode or fd.mode, fd._flags
            fd._handle = None
            fd.close()
        else:
            self._handle = fd
        self.name: AnyPath | None = path
        self.mode: str | None = mode
        self._flags: int = flags

    def handle(self) -> Handle:
        if (handle := self._handle) is None:
            raise OSError(errno.EBADF, "the file is closed", self.name)
        return handle

    def is_being_abandoned(self) -> bool:
        """Whether the caller is handling Ctrl-C, while a call for this file still waits for a server."""
        return interruption() is not None and CALLER.still_uses(self._handle)

    def close(self) -> None:
        """Raises OSError if earlier writes were lost. It does not wait for a call that Ctrl-C has just ended."""
        super().close()
        is_abandoned = self.is_being_abandoned()
        handle, self._handle = self._handle, None
        if handle is None or is_abandoned:
            return
        if self.writable():
            CALLER.await_mutation()
        result = library().trainfs_flush(handle)
        del handle
        check(result, self.name)

    def dup(self) -> File:
        """The duplicate has a position of its own."""
        other = File(self.handle(), self.name, self.mode, self._flags)
        other._position = self._position
        return other

    def readable(self) -> bool:
        return self._flags & os.O_ACCMODE != os.O_WRONLY

    def writable(self) -> bool:
        return self._flags & os.O_ACCMODE != os.O_RDONLY

    def seekable(self) -> bool:
        return True

    def pread(self, size: int, offset: int) -> bytes:
        if size > _BLIND_READ_MAX:
            size = max(min(size, self.fgetsize() - offset), 0)
        data = new_bytes(None, unsigned(size, "size"))
        count = library().trainfs_pread(self.handle(), data, size, unsigned(offset, "offset"))
        return data[: check(count, self.name)]

    def read(self, size: int | None = -1) -> bytes:
        data = self.pread(1 << 62 if size is None or size < 0 else size, self._position)
        self._position += len(data)
        return data

    def readall(self) -> bytes:
        return self.read()

    def readinto(self, buffer: Any) -> int:
        view = memoryview(buffer).cast("B")
        memory = (ctypes.c_char * len(view)).from_buffer(view)
        if CALLER.is_interruptible():
            # An abandoned read must not fill the caller's buffer later.
            count = 0
            while wanted := min(len(view) - count, _PIECE_BYTES):
                piece = self.pread(wanted, self._position + count)
                view[count : count + len(piece)] = piece
                count += len(piece)
                if len(piece) < wanted:
                    break
        else:
            count = check(library().trainfs_pread(self.handle(), memory, len(view), self._position), self.name)
        self._position += count
        return count

    def readline(self, size: int | None = -1) -> bytes:
        line = bytearray()
        while not line.endswith(b"\n"):
            piece = self.pread(8192 if size is None or size < 0 else min(size - len(line), 8192), self._position)
            if not piece:
                break
            piece = piece[: piece.find(b"\n") + 1 or None]
            line += piece
            self._position += len(piece)
        return bytes(line)

    def pwrite(self, data: Any, offset: int) -> int:
        """Writes all of a bytes-like object, or of a string as UTF-8, or raises OSError."""
        data = data.encode() if isinstance(data, str) else data
        view = memoryview(data)
        if not view.c_contiguous or view.nbytes == 0:
            view = memoryview(data := view.tobytes())
        if self._has_interrupted_append or self.is_being_abandoned():
            reason = "an interrupted append may have been written; check the file, and open it again"
            raise interruption() or OSError(errno.ECANCELED, reason, self.name)
        done = 0
        while done < view.nbytes:
            size, at = min(view.nbytes - done, _PIECE_BYTES), unsigned(offset + done, "offset")
            count = library().trainfs_pwrite(self.handle(), _piece(data, view, done, size), size, at)
            done += check(count or -errno.EIO, self.name)
        return done

    def write(self, data: Any, flags: int = 0) -> int:
        appends = self._flags & os.O_APPEND
        try:
            count = self.pwrite(data, self._position)
            self._position = self.fgetsize() if appends else self._position + count
        except BaseException as error:
            # io.BufferedWriter would write the same data again. A timer's handler often raises TimeoutError.
            is_refusal = isinstance(error, (TypeError, ValueError)) or getattr(error, "errno", None)
            self._has_interrupted_append |= bool(appends and not is_refusal)
            raise
        return count

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        if whence not in (os.SEEK_SET, os.SEEK_CUR, os.SEEK_END):
            raise OSError(errno.EINVAL, f"whence {whence} is not supported", self.name)
        base = self.fgetsize() if whence == os.SEEK_END else self._position * (whence == os.SEEK_CUR)
        self._position = unsigned(base + offset, "position")
        return self._position

    def lseek(self, pos: int, how: int) -> int:
        return self.seek(pos, how)

    def truncate(self, size: int | None = None) -> int:
        size = self._position if size is None else size
        self._subject().truncate(size)
        return size

    def ftruncate(self, length: int) -> None:
        self.truncate(length)

    def fsync(self) -> None:
        CALLER.await_mutation()
        check(library().trainfs_fsync(self.handle()), self.name)

    def fdatasync(self) -> None:
        self.fsync()

    def fallocate(self, mode: int, offset: int, length: int) -> None:
        extent = unsigned(offset, "offset"), unsigned(length, "length")
        check(library().trainfs_fallocate(self.handle(), mode, *extent), self.name)

    def discard(self, offset: int, length: int) -> None:
        self.fallocate(_PUNCH_HOLE | _KEEP_SIZE, offset, length)

    def zerofill(self, offset: int, length: int) -> None:
        self.fallocate(_ZERO_RANGE, offset, length)

    def fstat(self) -> Stat:
        return self._subject().stat()

    def fgetsize(self) -> int:
        return self.fstat().st_size

    def fchmod(self, mode: int) -> None:
        self._subject().chmod(mode)

    def fchown(self, uid: int, gid: int) -> None:
        self._subject().chown(uid, gid)

    def fgetxattr(self, key: AnyPath, size: int = 0) -> str:
        return self._subject().getxattr(key)

    def fsetxattr(self, key: AnyPath, value: str | bytes, flags: int = 0) -> None:
        self._subject().setxattr(key, value, flags)

    def flistxattr(self, size: int = 0) -> list[str]:
        return self._subject().listxattr()

    def fremovexattr(self, key: AnyPath) -> None:
        self._subject().removexattr(key)

    def _subject(self) -> Subject:
        return Subject(None, self.handle(), None, 0, self.name)
