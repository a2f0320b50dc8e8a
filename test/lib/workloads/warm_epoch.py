"""warm_epoch.py DIRECTORY [buffered]: reads a tree in the ways of data loaders, and prints a checksum of it."""

import fcntl
import mmap
import os
import stat
import sys
import zlib


def read_file(path, buffering):
    with open(path, "rb", buffering=buffering) as file:
        fcntl.flock(file, fcntl.LOCK_SH)
        fcntl.lockf(file, fcntl.LOCK_SH)
        data = file.read()
        if data:
            with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapping:
                assert mapping[:] == data
    return data


def is_readable_file(path):
    """Before the kernel denies an access, it always fetches the attributes again. So this avoids denials."""
    mode = os.stat(path).st_mode
    is_public = mode & stat.S_IROTH or path.endswith("/granted")
    return stat.S_ISREG(mode) and (is_public or os.getuid() == 0) and os.access(path, os.R_OK)


def main(top, buffered=None):
    checksum = 0
    for directory, subdirectories, names in os.walk(top):
        subdirectories.sort()
        assert not os.path.exists(f"{directory}/absent")
        for name in sorted(names):
            path = f"{directory}/{name}"
            if os.path.islink(path):
                checksum = zlib.crc32(os.fsencode(os.readlink(path)), checksum)
            if is_readable_file(path):
                checksum = zlib.crc32(read_file(path, -1 if buffered else 0), checksum)
    print(checksum)


main(*sys.argv[1:])
