"""A tree as a program sees it through one mount: performs steps, and tells all that the program could see of each.

A step is a tuple of plain values, (name, arguments...): a method of View and what it takes. Paths are relative to the top
of the tree; what stays open over many steps is in numbered slots. Two views of equal trees give equal outcomes, but for
what Attributes say of inode numbers and times.
"""
import collections
import contextlib
import ctypes
import errno
import fcntl
import mmap
import os
import stat
import struct
import zlib

Refused = collections.namedtuple("Refused", "error")
Attributes = collections.namedtuple("Attributes", "inode mode links uid gid bytes mtime ctime")
NOTHING_OPEN = Refused("nothing is open there")
AT_FDCWD, F_OFD_SETLK = -100, 37
USER = 12_345
MAPPED_BYTES, MS_SYNC = 1 << 20, 4
RENAME_NOREPLACE, RENAME_EXCHANGE = 1, 2
CLIENT_IS_DEAD = (errno.ENOTCONN, errno.ECONNABORTED, errno.ECANCELED, errno.EIO)  # what the kernel says then
_WANT_MDT = 0x40047473  # an ioctl, see src/fuse_client/kernel/wanted_mdts.h

_libc = ctypes.CDLL(None, use_errno=True)
_libc.fallocate.argtypes = [ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64]
_libc.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_int64]
_libc.mmap.restype = ctypes.c_ssize_t
_libc.munmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t]
_libc.msync.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int]
_scratch = os.memfd_create("mapped")
os.register_at_fork(after_in_child=lambda: os.dup2(os.memfd_create("mapped"), _scratch, inheritable=False))


def content(number, length):
    """Bytes that tell where they come from."""
    return (b"%07d." % number * (length // 8 + 1))[:length]


class View:
    mdts = 1  # more: directories are spread over so many
    content = staticmethod(content)

    def __init__(self, top):
        self.top = os.open(top, os.O_RDONLY | os.O_DIRECTORY)
        self.handles, self.locked, self.maps = {}, set(), {}

    def do(self, step):
        os.fchdir(self.top)
        name, *arguments = step
        try:
            return getattr(self, name)(*arguments)
        except OSError as error:
            return Refused(errno.errorcode.get(error.errno, str(error)))
        except KeyError:
            return NOTHING_OPEN

    def as_user(self, name, *arguments):
        """Another step, by somebody without rights of his own."""
        _libc.setfsgid(USER)  # of this thread alone
        _libc.setfsuid(USER)
        try:
            return getattr(self, name)(*arguments)
        finally:
            _libc.setfsuid(0)
            _libc.setfsgid(0)

    def end(self):
        os.chdir("/")
        for slot in list(self.handles):
            self.close(slot)
        for slot in list(self.maps):
            self.unmap(slot)
        os.close(self.top)

    # -- names --

    def mkdir(self, path, mode):
        if self.mdts > 1:
            with contextlib.suppress(OSError):  # there is no such directory, or it is the model's
                want_mdt_for(path, zlib.crc32(path.encode()) % self.mdts)
        os.mkdir(path, mode)

    def spread(self, path, mdts):
        """Some of its names move towards these MDTs."""
        if self.mdts > 1:
            with contextlib.suppress(OSError):  # likewise
                os.setxattr(path, "trainfs.stripes", mdts.encode())

    def rmdir(self, path):
        os.rmdir(path)

    def unlink(self, path):
        os.unlink(path)

    def link(self, path, new):
        os.link(path, new, follow_symlinks=False)

    def symlink(self, target, path):
        os.symlink(target, path)

    def readlink(self, path):
        return os.readlink(path)

    def rename(self, old, new, flags):
        rename(old, new, flags)

    def list(self, path):
        with os.scandir(path) as entries:
            return {(entry.name, kind(entry)) for entry in entries}

    # -- attributes --

    def stat(self, path):
        return attributes(os.stat(path))

    def lstat(self, path):
        return attributes(os.lstat(path))

    def chmod(self, path, mode):
        os.chmod(path, mode)

    def chown(self, path, uid, gid):
        os.chown(path, uid, gid, follow_symlinks=False)

    def set_times(self, path, atime, mtime):
        os.utime(path, ns=(atime, mtime))
        return os.stat(path).st_atime_ns

    def touch(self, path):
        os.utime(path)

    def may(self, path, mode):
        return os.access(path, mode, effective_ids=True)

    def setxattr(self, path, name, value, flags):
        os.setxattr(path, name, value, flags)

    def getxattr(self, path, name):
        return os.getxattr(path, name)

    def removexattr(self, path, name):
        os.removexattr(path, name)

    def listxattr(self, path):
        return set(os.listxattr(path))

    # -- whole files --

    def read_file(self, path):
        fd = os.open(path, os.O_RDONLY | os.O_NONBLOCK)
        try:
            return read_all(fd)
        finally:
            os.close(fd)

    def write_file(self, path, flags, number, length):
        fd = os.open(path, os.O_WRONLY | flags, 0o644)
        try:
            return os.write(fd, self.content(number, length))
        finally:
            os.close(fd)

    def truncate(self, path, size):
        os.truncate(path, size)

    # -- what stays open --

    def open(self, slot, path, flags, mode):
        fd = os.open(path, flags, mode)
        if slot in self.handles:
            self.close(slot)
        self.handles[slot] = fd

    def close(self, slot):
        fd = self.handles.pop(slot)
        if slot in self.locked:  # FUSE tells of a close only later, and then the locks go
            self.locked.discard(slot)
            fcntl.flock(fd, fcntl.LOCK_UN)
            set_range_lock(fd, fcntl.F_UNLCK, 0, 0)
        os.close(fd)

    def read(self, slot, length):
        return os.read(self.handles[slot], length), self.position(slot)

    def write(self, slot, number, length):
        fd = self.handles[slot]
        written = os.write(fd, self.content(number, length))
        if fcntl.fcntl(fd, fcntl.F_GETFL) & os.O_APPEND:
            os.lseek(fd, 0, os.SEEK_END)  # with FUSE the kernel does not learn where the data went
        return written, self.position(slot)

    def position(self, slot):
        return os.lseek(self.handles[slot], 0, os.SEEK_CUR)

    def seek(self, slot, offset, whence):
        fd = self.handles[slot]
        if is_directory(fd):
            return None  # where what is has each file system for itself
        return os.lseek(fd, offset, whence)

    def pread(self, slot, length, offset):
        return os.pread(self.handles[slot], length, offset)

    def pwrite(self, slot, number, length, offset):
        return os.pwrite(self.handles[slot], self.content(number, length), offset)

    def ftruncate(self, slot, size):
        os.ftruncate(self.handles[slot], size)

    def fallocate(self, slot, mode, offset, length):
        if _libc.fallocate(self.handles[slot], mode, offset, length):
            raise OSError(ctypes.get_errno(), "fallocate")

    def copy(self, slot, other, length, offset, to):
        status = os.fstat(self.handles[slot])  # as programs do; the kernel copies up to the size that it has heard of
        # The kernel can ignore a lower size in that reply, and then sees an overlap beyond the end of the file.
        if abs(offset - to) < length and os.path.samestat(status, os.fstat(self.handles[other])):
            length = min(length, max(status.st_size - offset, 0))
        copied = os.copy_file_range(self.handles[slot], self.handles[other], length, offset, to)
        return (status.st_size if stat.S_ISREG(status.st_mode) else None), copied

    def fsync(self, slot):
        os.fsync(self.handles[slot])

    def fstat(self, slot):
        return attributes(os.fstat(self.handles[slot]))

    def fchmod(self, slot, mode):
        os.fchmod(self.handles[slot], mode)

    def flist(self, slot):
        return set(os.listdir(self.handles[slot]))

    def flock(self, slot, how):
        if is_directory(self.handles[slot]):
            return  # FUSE tells nobody of those: they are each mount's own
        self.locked.add(slot)
        fcntl.flock(self.handles[slot], how | fcntl.LOCK_NB)

    def range_lock(self, slot, how, offset, length):
        if is_directory(self.handles[slot]):
            return
        self.locked.add(slot)
        set_range_lock(self.handles[slot], how, offset, length)

    # -- shared mappings, of a whole file as it is then; what is behind its end now is left alone --

    def map(self, slot, path, flags):
        fd = os.open(path, flags)
        try:
            mapping = Mapping(fd, writable=flags == os.O_RDWR)
        except OSError:
            os.close(fd)
            raise
        if slot in self.maps:
            self.unmap(slot)
        self.maps[slot] = mapping

    def unmap(self, slot):
        self.maps.pop(slot).close()

    def load(self, slot, offset, length):
        return self.maps[slot].load(offset, length)

    def store(self, slot, offset, number, length):
        return self.maps[slot].store(offset, self.content(number, length))


class Mapping:
    """Reaches beyond the end of the file, so that it shows what is added later."""

    def __init__(self, fd, writable):
        self.fd, self.writable = fd, writable
        protection = mmap.PROT_READ | (mmap.PROT_WRITE if writable else 0)
        self.address = _libc.mmap(None, MAPPED_BYTES, protection, mmap.MAP_SHARED, fd, 0)
        if self.address == -1:
            raise OSError(ctypes.get_errno(), "mmap")
        self.memory = memoryview((ctypes.c_char * MAPPED_BYTES).from_address(self.address))

    def close(self):
        _libc.munmap(self.address, MAPPED_BYTES)
        os.close(self.fd)

    def load(self, offset, length):
        """Copied by the kernel: an error, no signal. No stat call refreshes the size before."""
        return os.pread(_scratch, os.pwrite(_scratch, self.memory[offset:offset + length], 0), 0)

    def store(self, offset, data, sync=True):
        if not self.writable:
            return Refused("not writable")
        end = max(offset, min(offset + len(data), os.fstat(self.fd).st_size))
        os.pwrite(_scratch, data, 0)
        stored = os.preadv(_scratch, [self.memory[offset:end]], 0)
        if sync and _libc.msync(self.address, MAPPED_BYTES, MS_SYNC):
            raise OSError(ctypes.get_errno(), "msync")
        return stored


def want_mdt(directory, mdt):
    """The next mkdir(2) in this open directory, by this thread, is to be on that MDT."""
    fcntl.ioctl(directory, _WANT_MDT, struct.pack("I", mdt))


def want_mdt_for(path, mdt):
    """The same, of the mkdir(2) that makes `path`."""
    parent = os.open(os.path.dirname(path) or ".", os.O_RDONLY | os.O_DIRECTORY)
    try:
        want_mdt(parent, mdt)
    finally:
        os.close(parent)


def rename(old, new, flags, old_directory=AT_FDCWD, new_directory=AT_FDCWD):
    if _libc.renameat2(old_directory, os.fsencode(old), new_directory, os.fsencode(new), flags):
        code = ctypes.get_errno()
        raise OSError(code, f"{old} to {new}: {os.strerror(code)}")


def attributes(of):
    return Attributes(of.st_ino, of.st_mode, of.st_nlink, of.st_uid, of.st_gid,
                      None if stat.S_ISDIR(of.st_mode) else of.st_size, of.st_mtime_ns, of.st_ctime_ns)


def kind(entry):
    return "link" if entry.is_symlink() else "directory" if entry.is_dir() else "file"


def read_all(fd):
    parts = []
    while part := os.read(fd, 1 << 20):
        parts.append(part)
    return b"".join(parts)


def is_directory(fd):
    return stat.S_ISDIR(os.fstat(fd).st_mode)


def set_range_lock(fd, how, offset, length):
    """Of the open file description, so that two mounts have two owners in one process."""
    fcntl.fcntl(fd, F_OFD_SETLK, struct.pack("hhqqi", how, os.SEEK_SET, offset, length, 0))
