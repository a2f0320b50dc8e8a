"""Every kind of call that needs a file's OST, each in a process that prepares first and calls when told to."""

import ctypes
import mmap
import os
import subprocess
import sys
import time

MIB = 1 << 20
FILE_BYTES = 2 * MIB
KEEP_SIZE_AND_PUNCH_HOLE = 3


def opened(flags, call):
    def prepare(path):
        descriptor = os.open(path, flags)
        return lambda: call(descriptor)

    return prepare


def written(call):
    def prepare(path):
        descriptor = os.open(path, os.O_WRONLY)
        os.pwrite(descriptor, b"w", 10)
        return lambda: call(descriptor)

    return prepare


def mapped(call, dirty):
    def prepare(path):
        descriptor = os.open(path, os.O_RDWR)
        memory = mmap.mmap(descriptor, 0)
        if dirty:
            memory[: 8 * mmap.PAGESIZE] = b"m" * 8 * mmap.PAGESIZE
        return lambda: call(descriptor, memory)

    return prepare


def punch(descriptor):
    zero, length = ctypes.c_int64(0), ctypes.c_int64(MIB)
    if ctypes.CDLL(None, use_errno=True).fallocate(descriptor, KEEP_SIZE_AND_PUNCH_HOLE, zero, length) != 0:
        raise OSError(ctypes.get_errno(), "fallocate")


def write_and_close(descriptor):
    """With write-behind, the close waits instead of the write."""
    os.write(descriptor, bytes(MIB))
    os.close(descriptor)


def sync_buffered(descriptor):
    os.pwrite(descriptor, b"buffered on a writeback mount", FILE_BYTES)
    os.fsync(descriptor)


CALLS = {
    "read": opened(os.O_RDONLY, lambda descriptor: os.read(descriptor, MIB)),
    "direct_read": opened(os.O_RDONLY | os.O_DIRECT, lambda descriptor: os.read(descriptor, MIB)),
    "seek_hole": opened(os.O_RDONLY, lambda descriptor: os.lseek(descriptor, 0, os.SEEK_HOLE)),
    "write": opened(os.O_WRONLY, write_and_close),
    "cached_write": opened(os.O_RDWR | os.O_SYNC, lambda descriptor: os.pwrite(descriptor, b"w", 5)),
    "append": opened(os.O_WRONLY | os.O_APPEND, write_and_close),
    "punch": opened(os.O_WRONLY, punch),
    "fsync": written(os.fsync),
    "buffered_write": written(sync_buffered),
    "overwrite": lambda path: lambda: os.open(path, os.O_WRONLY | os.O_TRUNC),
    "truncate": lambda path: lambda: os.truncate(path, 100),
    "page_fault": mapped(lambda descriptor, memory: memory[MIB], dirty=False),
    "msync": mapped(lambda descriptor, memory: memory.flush(), dirty=True),
    "unmap": mapped(lambda descriptor, memory: memory.close(), dirty=True),
    "truncate_mapped": mapped(lambda descriptor, memory: os.ftruncate(descriptor, MIB), dirty=True),
}


class Caller:
    def __init__(self, kind, path):
        self.kind, self.path = kind, path
        # Isolated, so that it starts quickly and looks at no directory on the mount.
        command = [sys.executable, "-I", "-S", __file__, kind, path]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, cwd="/")

    def await_prepared(self):
        assert self.process.stdout.readline() == b"prepared\n", self.kind

    def call(self):
        self.process.stdin.close()
        assert self.process.stdout.readline() == b"calling\n", self.kind

    def await_blocked(self):
        """It has to be seen asleep in the file system for a while, because it also sleeps for quick replies."""
        looks = 0
        while looks < 3:
            assert self.process.poll() is None, f"{self.kind} ended although its OST is down"
            with open(f"/proc/{self.process.pid}/stack") as file:
                stack = file.read()
            looks = looks + 1 if "fuse" in stack or "folio" in stack else 0
            time.sleep(0.02)

    def result(self, seconds):
        status = self.process.wait(seconds)
        self.process.stdout.close()
        return status


if __name__ == "__main__":
    prepared = CALLS[sys.argv[1]](sys.argv[2])
    print("prepared", flush=True)
    sys.stdin.read()
    print("calling", flush=True)
    try:
        prepared()
    except OSError as error:
        os._exit(error.errno)
