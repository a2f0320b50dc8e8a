"""The declarations of trainfs.h for ctypes, which releases the GIL during each call."""

from __future__ import annotations

import ctypes
import errno
import functools
import multiprocessing.util
import os
import shutil
import threading
from collections.abc import Callable, Iterator
from ctypes import c_char, c_char_p, c_int, c_int64, c_size_t, c_uint32, c_uint64, c_void_p
from typing import Any, Union

from ._calls import CALLER

AnyPath = Union[str, bytes, "os.PathLike[str]", "os.PathLike[bytes]"]

SONAME = "libtrainfs.so.1"
NOFOLLOW = 0x100
WITH_STAT = 1


class TrainfsError(OSError):
    """A failure that is about the connection, and not about one file."""


class VolumeNotMounted(TrainfsError):
    """The volume was used before mount() or after unmount()."""


class CTime(ctypes.Structure):
    _fields_ = (("seconds", c_int64), ("nanoseconds", c_int64))


class CStat(ctypes.Structure):
    _fields_ = (
        *((name, c_uint64) for name in ("inode", "size", "blocks", "device")),
        *((name, c_uint32) for name in ("mode", "links", "uid", "gid")),
        *((name, CTime) for name in ("atime", "mtime", "ctime", "btime")),
        ("stripe_size", c_uint64),
        ("copies", c_uint32),
        ("reserved", c_uint32 * 5),
    )


class CDirent(ctypes.Structure):
    _fields_ = (("stat", CStat), ("name", c_char * 256))


class CCopy(ctypes.Structure):
    _fields_ = (("ost", c_uint32), ("node", c_char * 256), ("rack", c_char * 256))


class CBlock(ctypes.Structure):
    _fields_ = (("offset", c_uint64), ("length", c_uint64), ("copy_count", c_uint32), ("copies", CCopy * 5))


class CTotals(ctypes.Structure):
    _fields_ = (("counters", c_uint64 * 7), ("settled", c_uint32))


class CRead(ctypes.Structure):
    _fields_ = (
        ("path", c_char_p),
        ("file", c_void_p),
        ("offset", c_uint64),
        ("buffer", c_char_p),
        ("length", c_uint64),
        ("result", c_int64),
        ("file_size", c_uint64),
    )


_PATH = (c_void_p, c_char_p)
_SUBJECT = (c_void_p, c_void_p, c_char_p)
_BUFFER = (c_void_p, c_size_t)
_ARGUMENTS: dict[str, tuple[Any, ...]] = {
    "access": (*_PATH, c_int),
    "as_user": (c_void_p, c_uint32, c_uint32, *_BUFFER, c_void_p),
    "batch_free": (c_void_p,),
    "batch_start": (c_void_p, *_BUFFER, c_void_p),
    "batch_wait": (c_void_p, c_int),
    "chmod": (*_SUBJECT, c_uint32),
    "chown": (*_SUBJECT, c_int, c_uint32, c_uint32),
    "close": (c_void_p,),
    "closedir": (c_void_p,),
    "connect": (c_char_p, c_char_p, c_void_p),
    "disconnect": (c_void_p,),
    "fallocate": (c_void_p, c_int, c_uint64, c_uint64),
    "flush": (c_void_p,),
    "fsync": (c_void_p,),
    "get_layout": (*_PATH, *_BUFFER),
    "get_totals": (*_PATH, c_void_p),
    "getxattr": (*_SUBJECT, c_int, c_char_p, *_BUFFER),
    "link": (*_PATH, c_char_p),
    "listxattr": (*_SUBJECT, c_int, *_BUFFER),
    "locate": (*_PATH, c_uint64, *_BUFFER),
    "mkdir": (*_PATH, c_uint32),
    "mknod": (*_PATH, c_uint32, c_uint64),
    "open": (*_PATH, c_int, c_uint32, c_void_p),
    "opendir": (*_PATH, c_int, c_void_p),
    "pread": (c_void_p, *_BUFFER, c_uint64),
    "pwrite": (c_void_p, *_BUFFER, c_uint64),
    "readdir": (c_void_p, *_BUFFER),
    "readlink": (*_PATH, *_BUFFER),
    "removexattr": (*_SUBJECT, c_int, c_char_p),
    "rename": (*_PATH, c_char_p, c_int),
    "rmdir": _PATH,
    "set_copies": (*_PATH, c_uint32),
    "set_layout": (*_PATH, c_char_p),
    "set_log_file": (c_char_p, c_int),
    "set_log_handler": (c_void_p, c_int),
    "setxattr": (*_SUBJECT, c_int, c_char_p, *_BUFFER),
    "stat": (*_SUBJECT, c_int, c_void_p),
    "statfs": (*_PATH, c_void_p),
    "symlink": (*_PATH, c_char_p),
    "truncate": (*_SUBJECT, c_uint64),
    "umask": (c_void_p, c_uint32),
    "unlink": _PATH,
    "utimens": (*_SUBJECT, c_int, c_void_p),
    "uuid": (c_void_p, *_BUFFER),
}


_NEVER_WAITING = {"batch_free", "batch_wait", "closedir", "set_log_file", "set_log_handler", "umask"}
_MUTATIONS = {
    *("chmod", "chown", "fallocate", "link", "mkdir", "mknod", "pwrite", "removexattr", "rename", "rmdir"),
    *("set_layout", "setxattr", "symlink", "truncate", "unlink", "utimens"),
}
_OPTIONAL = {"get_totals"}  # an older library lacks them
_EXPLAINED = {"connect", "set_copies", "set_layout"}
_of_thread = threading.local()


def _interruptible(name: str, function: Callable[..., int], last_error: Callable[[], bytes]) -> Callable[..., int]:
    """Wraps a function of the library, so that a signal can end the wait for it."""
    caller, mutates, cancelled = CALLER, name in _MUTATIONS, -errno.ECANCELED

    def call(*arguments: Any) -> Any:
        return caller.call(function, arguments, mutates)

    def call_open(*arguments: Any) -> Any:
        return caller.call(function, arguments, bool(arguments[2] & (os.O_CREAT | os.O_TRUNC)))

    def call_explained(*arguments: Any) -> Any:
        # The library has the explanation only on the thread that made the call.
        result, _of_thread.error = caller.call(lambda *given: (function(*given), last_error()), arguments, mutates)
        return result

    def call_closing(*arguments: Any) -> Any:
        # The library's exit handler closes what is left, with a timeout.
        return cancelled if caller.is_leaving_calls_behind() else caller.call(function, arguments)

    if name in ("close", "disconnect", "flush"):
        return call_closing
    return call_open if name == "open" else call_explained if name in _EXPLAINED else call


def _library_paths() -> Iterator[str]:
    if chosen := os.environ.get("TRAINFS_LIBRARY"):
        yield chosen
        return
    yield os.path.join(os.path.dirname(__file__), SONAME)
    yield SONAME
    # The dynamic linker does not know the directory of a tarball, but its `tfs` is linked into the PATH.
    if tfs := shutil.which("tfs"):
        yield os.path.join(os.path.dirname(os.path.dirname(os.path.realpath(tfs))), "lib", SONAME)
    yield from (f"{prefix}/lib/{SONAME}" for prefix in ("/opt/trainfs", "/usr/local"))


def _load() -> ctypes.CDLL:
    reasons = []
    for path in _library_paths():
        try:
            return ctypes.CDLL(path)
        except OSError as error:
            reasons.append(str(error))
    advice = "install the package libtrainfs1 or the tarball, or set TRAINFS_LIBRARY to the library's path"
    raise TrainfsError(errno.ELIBACC, f"cannot load libtrainfs ({'; '.join(reasons)}); {advice}")


@functools.cache
def library() -> ctypes.CDLL:
    """Loads the library at its first use, so that datasets on a mount do not need it."""
    loaded = _load()
    loaded.trainfs_pread.restype = loaded.trainfs_pwrite.restype = c_int64
    loaded.trainfs_last_error.restype = c_char_p
    for name, arguments in _ARGUMENTS.items():
        if name in _OPTIONAL and not hasattr(loaded, f"trainfs_{name}"):
            continue
        function = getattr(loaded, f"trainfs_{name}")
        function.argtypes = arguments
        if name not in _NEVER_WAITING:
            setattr(loaded, f"trainfs_{name}", _interruptible(name, function, loaded.trainfs_last_error))
    multiprocessing.util.register_after_fork(loaded, _shut_down_with_child)
    if multiprocessing.parent_process() is not None:
        _shut_down_with_child(loaded)
    return loaded


def shutdown() -> None:
    """Ends all connections of the process. Call it before os._exit() or os.exec*(); a normal exit does it by itself."""
    library().trainfs_shutdown()


def _shut_down_with_child(loaded: ctypes.CDLL) -> None:
    """A child of multiprocessing, such as a DataLoader worker, ends without exit(3)."""

    def shut_down() -> None:
        if all(each.daemon or each is threading.current_thread() for each in threading.enumerate()):
            loaded.trainfs_shutdown()

    multiprocessing.util.Finalize(None, shut_down, exitpriority=-100)


class Pointer:
    """An argument that keeps the owner of its memory alive, because a call can outlast its caller."""

    def __init__(self, pointer: object, owner: object) -> None:
        self._as_parameter_ = pointer
        self._owner = owner


class Handle:
    """Owns a handle of the library. A call in another thread keeps it alive."""

    def __init__(self, release: Callable[[c_void_p], object], uses: object = None) -> None:
        """`uses` stays alive until the handle is released."""
        self._as_parameter_ = c_void_p()
        self._release = release
        self._uses = uses

    def out(self) -> Pointer:
        return Pointer(ctypes.byref(self._as_parameter_), self)

    def address(self) -> int | None:
        return self._as_parameter_.value

    def __del__(self) -> None:
        if getattr(self, "_as_parameter_", None):  # Ctrl-C can end the constructor
            self._release(self._as_parameter_)


def error_for(result: int, path: AnyPath | None = None, other: AnyPath | None = None, reason: str = "") -> OSError:
    """Python chooses the subclass by the errno, such as FileNotFoundError."""
    return OSError(-result, reason or os.strerror(-result), path, None, other)


def check(result: int, path: AnyPath | None = None, other: AnyPath | None = None) -> int:
    if result < 0:
        raise error_for(result, path, other)
    return result


def raise_if_outage(error: OSError) -> None:
    """For calls that ignore a path that they cannot reach. A failure of the servers must not look like one."""
    if error.errno not in (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.EACCES, errno.ENAMETOOLONG):
        raise error


def last_error() -> str:
    return os.fsdecode(getattr(_of_thread, "error", b""))


def encode(text: AnyPath) -> bytes:
    encoded = os.fsencode(text)
    if b"\0" in encoded:
        raise ValueError("embedded null byte")
    return encoded


def unsigned(number: int, what: str, bits: int = 63) -> int:
    """ctypes would cut off a number that is out of range."""
    if not 0 <= number < 1 << bits:
        raise OSError(errno.EINVAL, f"the {what} is out of range: {number}")
    return number


def fetch(function: Callable[..., int], *arguments: object, path: AnyPath | None = None) -> bytes:
    """Calls a function that fills a buffer."""
    size = 4096
    while True:
        buffer = ctypes.create_string_buffer(size)
        result = function(*arguments, buffer, size)
        if result != -errno.ERANGE or size > 1 << 24:
            return buffer.raw[: check(result, path)]
        size *= 16


# A bytes object of undefined content. The library fills it before anything else can see it.
new_bytes: Callable[[None, int], bytes] = ctypes.PYFUNCTYPE(ctypes.py_object, c_char_p, ctypes.c_ssize_t)(
    ("PyBytes_FromStringAndSize", ctypes.pythonapi)
)
