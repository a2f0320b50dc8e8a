"""For tests that expect data to stay in the page cache.

The kernel may reclaim a clean page at any time, and some kernels do so although memory is free. It spares a page that
is in a pipe. No file stays open for that, and an invalidation still drops the page.
"""

import ctypes
import fcntl
import os

F_SETPIPE_SZ, PIPE_MAX = 1031, 1 << 20


def pin_range(descriptor, size):
    """Reads the first `size` bytes, and keeps their pages until the process ends."""
    splice = ctypes.CDLL(None).splice
    offset = ctypes.c_int64(0)
    while offset.value < size:
        length, (_, pipe) = min(size - offset.value, PIPE_MAX), os.pipe()
        fcntl.fcntl(pipe, F_SETPIPE_SZ, length)
        assert splice(descriptor, ctypes.byref(offset), pipe, None, length, 0) == length


def pin_files(paths):
    for path in paths:
        with open(path, "rb") as file:
            pin_range(file.fileno(), os.fstat(file.fileno()).st_size)
