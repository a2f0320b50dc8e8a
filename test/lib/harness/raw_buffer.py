"""The ioctls of shared buffers, by hand."""

import ctypes
import errno
import fcntl
import mmap
import os
import struct

READ, WRITE = 0x92, 0x93


def ioctl(file, direction, number, argument):
    """Returns the name of an error, or None."""
    command = direction << 30 | len(argument) << 16 | ord("t") << 8 | number
    memory = (ctypes.c_char * len(argument)).from_buffer(argument)
    failed = ctypes.CDLL(None, use_errno=True).ioctl(file, ctypes.c_ulong(command), memory)
    return errno.errorcode[ctypes.get_errno()] if failed else None


class RawBuffer:
    """Follows docs/formats/mount.md, and has no fallback."""

    def __init__(self, size, without=""):
        self.memfd, self.key = os.memfd_create("test", os.MFD_ALLOW_SEALING), int.from_bytes(os.urandom(8), "little")
        os.ftruncate(self.memfd, size) if without == "pages" else os.posix_fallocate(self.memfd, 0, size)
        if without != "seal":
            fcntl.fcntl(self.memfd, fcntl.F_ADD_SEALS, fcntl.F_SEAL_SHRINK)
        if without != "lock":
            fcntl.lockf(self.memfd, fcntl.LOCK_SH, 1, 0)
        self.memory = mmap.mmap(self.memfd, size)

    def register(self, file, descriptor=None, inode=None):
        descriptor = self.memfd if descriptor is None else descriptor
        argument = struct.pack("QQi4x", self.key, inode or os.fstat(descriptor).st_ino, descriptor)
        return ioctl(file, 1, 0x90, bytearray(argument))

    def batch(self, number, file, ranges, offer=(0, 0)):
        """Returns the results, or the name of the ioctl's error."""
        argument = bytearray(struct.pack("Q8x", self.key))
        for each in ranges:
            argument += struct.pack("QQQqQQ", *each, 0, *offer)
        return ioctl(file, 3, number, argument) or [each[3] for each in struct.iter_unpack("QQQqQQ", argument[16:])]

    def close(self):
        self.memory.close()
        os.close(self.memfd)
