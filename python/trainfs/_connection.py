"""The connection of a volume: mounting, identity and the working directory."""

from __future__ import annotations

import ctypes
import errno
import os
import posixpath
import warnings
from collections.abc import Iterable, Sequence
from typing import Any, TypeVar

from ._attributes import Subject
from ._keys import find_key_file, key_directory, path_below
from ._native import (
    NOFOLLOW,
    AnyPath,
    Handle,
    TrainfsError,
    VolumeNotMounted,
    check,
    encode,
    fetch,
    last_error,
    library,
    unsigned,
)

_Self = TypeVar("_Self", bound="Connection")
_User = tuple[int, int, tuple[int, ...]]

_SYSLOG_PRIORITIES = (-1, 0, 1, 2, 3, 4, 5, 6, 7, 8)  # by the log levels of gfapi


def _address(host: str, port: int | None) -> str:
    if port is None:
        return host
    return f"[{host}]:{port}" if host.count(":") > 1 and not host.startswith("[") else f"{host}:{port}"


def _option_text(name: str, value: object) -> str:
    text = os.fsdecode(value) if isinstance(value, (os.PathLike, bytes)) else str(value)
    if "," in text:
        raise ValueError(f"the value of {name} must not contain a comma: {text!r}")
    return text


def choose_paths(paths: str | None) -> str | None:
    chosen = paths or os.environ.get("TRAINFS_PATHS") or None
    if chosen not in (None, "absolute", "relative"):
        raise ValueError(f"{'paths' if paths else 'TRAINFS_PATHS'} must be 'absolute' or 'relative', not {chosen!r}")
    return chosen


class Connection:
    _paths: str | None = None
    _key_file: str | None = None
    _mount_point: str | None = None
    _hidden: Sequence[bytes] = ()  # the names from the directory of `fsname` to the key's directory
    _has_warned = False

    def __init__(
        self,
        hosts: str | Sequence[str] | None = None,
        volname: str | None = None,
        proto: str = "tcp",
        port: int | None = None,
        log_file: AnyPath | None = None,
        log_level: int = 7,
        *,
        host: str | Sequence[str] | None = None,
        fsname: str | None = None,
        paths: str | None = None,
        **options: object,
    ) -> None:
        """`host` names the metadata servers. `fsname` may end with a directory, which is then the root.

        The options are those of libtrainfs(3), such as `key="job.key"` or `soft=True`. `hosts` and `volname` are the
        names that gfapi has for `host` and `fsname`.

        With a key for one directory, `paths="relative"` makes that directory the root, which is the default. With
        `paths="absolute"`, a path names the same file as with any other key. $TRAINFS_PATHS changes the default.
        """
        hosts, fsname = host or hosts, fsname or volname
        if not hosts or not fsname:
            raise TrainfsError(errno.EINVAL, 'give the host and the file system, as in Volume("mds1", "trainfs")')
        if proto != "tcp":
            raise TrainfsError(errno.EINVAL, f"the protocol must be 'tcp', not {proto!r}")
        self.hosts = [hosts] if isinstance(hosts, str) else list(hosts)
        self.volname = self.fsname = fsname.strip("/")
        self.port = port
        self.log_file, self.log_level = log_file, log_level
        self._paths = choose_paths(paths)
        given = {name: _option_text(name, value) for name, value in options.items() if value is not None}
        self._options = ",".join(f"{name}={text}" for name, text in given.items())
        texts = {name.lower(): text.strip() for name, text in given.items()}
        self._key_file, self._mount_point = texts.get("key"), texts.get("mountpoint")
        self._handle: Handle | None = None
        self._mounts_at_first_use = False
        self._user: _User | None = None
        self._directory = b"/"

    @property
    def source(self) -> str:
        return f"{','.join(_address(host, self.port) for host in self.hosts)}:/{self.fsname}"

    @property
    def mounted(self) -> bool:
        return self._handle is not None or self._mounts_at_first_use

    def mount(self: _Self) -> _Self:
        """Connects to the servers. Nothing is mounted in the kernel."""
        if self._handle is None:
            if self.log_file is not None:
                self.set_logging(self.log_file, self.log_level)
            try:
                self._hidden = self._find_hidden_names()
            except (OSError, ValueError) as error:
                if self._paths == "absolute":
                    self._connect([])  # the library has the better message for a key that it refuses too
                    raise TrainfsError(errno.EINVAL, f"cannot read the directory of the key: {error}") from None
            handle = self._connect(self._hidden if self._paths == "absolute" else [])
            self._handle = handle if self._user is None else self._handle_for(handle, self._user)
        return self

    def _find_hidden_names(self) -> list[bytes]:
        fsname, *root = (name for name in self.fsname.split("/") if name != "." and name)
        file = find_key_file(self._key_file, fsname)
        return key_directory(file)[len(root) :] if file else []

    def _connect(self, names: Sequence[bytes]) -> Handle:
        """Makes the directory with these names the root. The library refuses one that the key does not allow."""
        below, options = b"".join(b"/" + name for name in names), self._options
        if below and self._mount_point:
            options += ",mountpoint=" + _option_text("mountpoint", encode(self._mount_point.rstrip("/")) + below)
        handle = Handle(library().trainfs_disconnect)
        if result := library().trainfs_connect(encode(self.source) + below, encode(options), handle.out()):
            raise TrainfsError(-result, last_error() or os.strerror(-result))
        return handle

    def check_url_path(self, path: str) -> None:
        """Warns once if the path of a URL repeats the key's directory, and `paths` was not chosen."""
        if self._paths or not self._hidden or self._has_warned or path_below(self._hidden, encode(path)) is None:
            return
        directory = self._hidden_path()
        warnings.warn(
            f"the key is limited to {directory} and paths begin there, so {path} names {directory}{path}; pass "
            'paths="absolute" or set TRAINFS_PATHS=absolute, or choose "relative" if you mean that file',
            stacklevel=3,
        )
        self._has_warned = True

    def _hidden_path(self) -> str:
        return os.fsdecode(b"/" + b"/".join(self._hidden))

    def unmount(self) -> None:
        """The connection ends when the last of its files is closed too."""
        self._handle, self._mounts_at_first_use = None, False

    def umount(self) -> None:
        self.unmount()

    def __enter__(self: _Self) -> _Self:
        return self.mount()

    def __exit__(self, *exception: object) -> None:
        self.unmount()

    def __getstate__(self) -> dict[str, Any]:
        """A copy in another process, such as a spawned worker, connects by itself."""
        return {**self.__dict__, "_handle": None, "_mounts_at_first_use": self.mounted}

    def __repr__(self) -> str:
        return f"<trainfs.Volume {self.source}>"

    def set_logging(self, log_file: AnyPath | None, log_level: int) -> None:
        """For all volumes of the process. The levels are gfapi's: 4 errors, 5 warnings, 7 information, 8 debugging."""
        self.log_file, self.log_level = log_file, log_level
        priority = _SYSLOG_PRIORITIES[max(min(log_level, 9), 0)]
        check(library().trainfs_set_log_file(encode(log_file or os.devnull), priority), log_file)

    def disable_logging(self) -> None:
        self.log_file = None
        library().trainfs_set_log_handler(None, 0)

    def get_volume_id(self) -> str:
        return fetch(library().trainfs_uuid, self._volume()).decode()

    def umask(self, mask: int) -> int:
        return check(library().trainfs_umask(self._volume(), mask))

    def as_user(self: _Self, uid: int, gid: int, groups: Iterable[int] = ()) -> _Self:
        """Returns a volume that shares this connection, and acts for another user. It needs root or a key."""
        other = object.__new__(type(self))
        other.__dict__.update(self.__dict__)
        other._user = (uid, gid, tuple(groups))
        other._handle = self._handle_for(self._volume(), other._user)
        return other

    def setfsuid(self, uid: int) -> None:
        _, gid, groups = self._user or (0, os.getegid(), ())
        self.__dict__.update(self.as_user(uid, gid, groups).__dict__)

    def setfsgid(self, gid: int) -> None:
        uid, _, groups = self._user or (os.geteuid(), 0, ())
        self.__dict__.update(self.as_user(uid, gid, groups).__dict__)

    def getcwd(self) -> str:
        return os.fsdecode(self._directory)

    def chdir(self, path: AnyPath) -> None:
        """Relative paths begin there. The volume remembers the directory by its path."""
        directory = b"/" + posixpath.normpath(self._from_root(path)).lstrip(b"/")
        check(library().trainfs_access(self._volume(), self._path(directory + b"/"), os.X_OK), path)
        self._directory = directory

    @staticmethod
    def _handle_for(handle: Handle, user: _User) -> Handle:
        uid, gid, *groups = (unsigned(each, "ID", 32) for each in (user[0], user[1], *user[2]))
        other = Handle(library().trainfs_disconnect)
        array = (ctypes.c_uint32 * len(groups))(*groups)
        check(library().trainfs_as_user(handle, uid, gid, array, len(groups), other.out()))
        return other

    def _volume(self) -> Handle:
        if self._mounts_at_first_use:
            self.mount()
        if (handle := self._handle) is None:
            raise VolumeNotMounted(errno.ENOTCONN, f"{self.source} is not mounted; call mount() first")
        return handle

    def _path(self, path: AnyPath) -> bytes:
        """Returns the path for the library, whose root is the key's directory."""
        whole = self._from_root(path)
        if self._paths != "absolute" or not self._hidden or not whole:
            return whole
        if (below := path_below(self._hidden, whole)) is None:
            raise OSError(errno.EACCES, f"the key is limited to {self._hidden_path()}", path)
        return below

    def _from_root(self, path: AnyPath) -> bytes:
        encoded = encode(path)
        return encoded if encoded[:1] in (b"", b"/") else posixpath.join(self._directory, encoded)

    def _subject(self, path: AnyPath, follow_symlinks: bool = True) -> Subject:
        return Subject(self._volume(), None, self._path(path), 0 if follow_symlinks else NOFOLLOW, path)
