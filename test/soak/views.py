"""How each kind of client performs a step. The model is a MountView or UserView of a directory on tmpfs."""

import contextlib
import errno
import fcntl
import functools
import os
import stat

import trainfs
from tree_view import NOTHING_OPEN, Refused, View, attributes, kind, set_range_lock

from . import machine

WRITE_BYTES_MAX = 1536 << 10
RECORD_BYTES = 16
RECORDS = b"".join(b"#######@%07x." % offset for offset in range(0, WRITE_BYTES_MAX, RECORD_BYTES))


@functools.lru_cache(maxsize=1)  # The model and a client write the same data in turn.
def content(tag, length):
    """Each 16 bytes name the write and their offset in it, so wrong bytes show where they come from."""
    return RECORDS[: length + RECORD_BYTES].replace(b"#######", b"%07d" % (tag % 10**7))[:length]


@functools.cache
def shared_buffer(_view_class):
    """A buffer must belong to the user who calls."""
    return trainfs.SharedBuffer(WRITE_BYTES_MAX)


def halves(offset, length):
    """Two ranges, of which the second in the file is the first in the buffer."""
    return [(offset, length // 2, length - length // 2), (offset + length // 2, length - length // 2, 0)]


class MountView(View):
    content = staticmethod(content)
    fork = staticmethod(machine.fork_and_wait)

    def list_open(self):
        return set(os.listdir(self.top))

    def drop_pages(self, slot):
        os.posix_fadvise(self.handles[slot], 0, 0, os.POSIX_FADV_DONTNEED)

    def update(self, path, tag, length, offset):
        with open(path, "r+b", buffering=0) as file:
            return os.pwrite(file.fileno(), content(tag, length), offset)

    def shared_pread(self, slot, length, offset):
        buffer, ranges = shared_buffer(type(self)), halves(offset, length)
        counts = buffer.read(self.handles[slot], ranges)
        return b"".join(buffer.memory[at : at + count] for (_, _, at), count in zip(ranges, counts, strict=True))

    def shared_pwrite(self, slot, tag, length, offset):
        buffer, data = shared_buffer(type(self)), content(tag, length)
        buffer.memory[:length] = data[length // 2 :] + data[: length // 2]
        return sum(buffer.write(self.handles[slot], halves(offset, length)))

    def scan(self, path):
        """Returns how many MiB of the file are zeros."""
        zeros = bytes(1 << 20)
        with open(path, "rb", buffering=0) as file:
            return sum(piece == zeros for piece in iter(lambda: file.read(len(zeros)), b""))

    def sync_path(self, path):
        descriptor = os.open(path, os.O_RDONLY)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)

    def sync_handles(self):
        for descriptor in self.handles.values():
            os.fsync(descriptor)

    def unlock_all(self):
        while self.locked:
            descriptor = self.handles[self.locked.pop()]
            fcntl.flock(descriptor, fcntl.LOCK_UN)
            set_range_lock(descriptor, fcntl.F_UNLCK, 0, 0)

    def abandon(self):
        """Closes all files, whatever errors that reports."""
        self.locked.clear()
        for slots, close in ((self.handles, self.close), (self.maps, self.unmap)):
            for slot in list(slots):
                with contextlib.suppress(OSError):
                    close(slot)


class UserView(MountView):
    def do(self, step):
        return super().do(("as_user", *step))


class LibraryView:
    """Has the methods of MountView for which the library has calls."""

    def __init__(self, cluster, directory):
        hosts, log = cluster.source.partition(":/")[0].split(","), cluster.logs / f"library-{directory}.log"
        self.volume = trainfs.Volume(
            hosts, f"trainfs/{directory}", log_file=log, key=cluster.key("client"), connect_timeout=60
        ).mount()
        self.handles = {}
        for name in ("mkdir", "rmdir", "unlink", "link", "symlink", "readlink", "rename", "chmod", "truncate"):
            setattr(self, name, getattr(self.volume, name))
        self.setxattr, self.removexattr = self.volume.setxattr, self.volume.removexattr

    def do(self, step):
        try:
            return getattr(self, step[0])(*step[1:])
        except OSError as error:
            return Refused(errno.errorcode[error.errno])
        except KeyError:
            return NOTHING_OPEN

    def list(self, path):
        return {(entry.name, kind(entry)) for entry in self.volume.scandir(path)}

    def stat(self, path):
        return attributes(self.volume.stat(path))

    def lstat(self, path):
        return attributes(self.volume.lstat(path))

    def getxattr(self, path, name):
        return os.fsencode(self.volume.getxattr(path, name))

    def read_file(self, path):
        return self.volume.read_many([path])[0]

    def write_file(self, path, flags, tag, length):
        with self.volume.open(path, os.O_WRONLY | flags, 0o644) as file:
            return file.pwrite(content(tag, length), 0)

    def update(self, path, tag, length, offset):
        with self.volume.open(path, os.O_RDWR) as file:
            return file.pwrite(content(tag, length), offset)

    def open(self, slot, path, flags, mode):
        file = self.volume.open(path, flags, mode)
        if slot in self.handles:
            self.close(slot)
        self.handles[slot] = file

    def close(self, slot):
        self.handles.pop(slot).close()

    def pread(self, slot, length, offset):
        return self.handles[slot].pread(length, offset)

    def pwrite(self, slot, tag, length, offset):
        return self.handles[slot].pwrite(content(tag, length), offset)

    def ftruncate(self, slot, size):
        self.handles[slot].ftruncate(size)

    def fallocate(self, slot, mode, offset, length):
        self.handles[slot].fallocate(mode, offset, length)

    def fsync(self, slot):
        self.handles[slot].fsync()

    def fstat(self, slot):
        return attributes(self.handles[slot].fstat())

    def sync_path(self, path):
        if stat.S_ISREG(self.volume.stat(path).st_mode):
            with self.volume.open(path) as file:
                file.fsync()

    def sync_handles(self):
        for file in self.handles.values():
            file.fsync()

    def abandon(self):
        for slot in tuple(self.handles):
            with contextlib.suppress(OSError):
                self.close(slot)

    def end(self):
        for slot in tuple(self.handles):
            self.close(slot)
        self.volume.unmount()
