"""unsynced_writer.py DIRECTORY SAME_ON_ANOTHER_MOUNT SEED: writes through a power cut of all servers.

It prints a line when it has synced its first data, and writes until its standard input is readable. Then each page must
have the data of its last successful fsync or of a later write, and each directory that it has created must exist.
"""

import contextlib
import errno
import itertools
import mmap
import os
import random
import select
import sys
from pathlib import Path

PAGE, PAGES = 4096, 512
stamps = itertools.count(1)  # Each write of a page fills it with a new number.


class File:
    def __init__(self, path, flags):
        self.name, self.descriptor = path.name, os.open(path, os.O_WRONLY | os.O_CREAT | flags)
        self.allowed = [{0} for _ in range(PAGES)]
        self.unsynced = {}  # by page: the stamp that a successful fsync makes durable
        self.write(range(PAGES // 2))
        self.sync()

    def write(self, pages):
        with mmap.mmap(-1, len(pages) * PAGE) as data:
            for page in pages:
                self.unsynced[page] = stamp = next(stamps)
                self.allowed[page].add(stamp)
                data.write(stamp.to_bytes(8, sys.byteorder) * (PAGE // 8))
            if os.pwrite(self.descriptor, data, pages[0] * PAGE) < len(data):
                raise OSError(errno.EIO, "short write")

    def sync(self):
        os.fsync(self.descriptor)
        for page, stamp in self.unsynced.items():
            self.allowed[page] = {stamp}
        self.unsynced.clear()

    def check(self, directory):
        data = memoryview((directory / self.name).read_bytes().ljust(PAGES * PAGE, b"\0"))
        assert len(data) == PAGES * PAGE, f"{self.name} has grown to {len(data)} bytes"
        for page, allowed in enumerate(self.allowed):
            found = set(data[page * PAGE : (page + 1) * PAGE].cast("Q"))
            assert found <= allowed, f"page {page} of {self.name} has the stamps {found}, should be among {allowed}"


@contextlib.contextmanager
def accepting_loss(*files):
    """The client reports a loss once, so a later fsync says nothing about the earlier writes."""
    try:
        yield
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        for file in files:
            file.unsynced.clear()
        print("EIO for", *(file.name for file in files), end="; ")


def main(top, other, seed):
    random.seed(seed)
    top.mkdir()
    directory = os.open(top, os.O_RDONLY)
    # Direct writes reach the servers even if the mount buffers the others.
    files = [File(top / f"file{number}", os.O_DIRECT * (number % 2)) for number in range(4)]
    names = [file.name for file in files]
    print(flush=True)
    while not select.select([sys.stdin], [], [], 0.005)[0]:
        file, first = random.choice(files), random.randrange(PAGES)
        with accepting_loss(file):
            file.write(range(first, min(PAGES, first + random.randint(1, 24))))
            if random.random() < 0.1:
                file.sync()
        if random.random() < 0.1:
            names.append(f"directory{len(names)}")
            (top / names[-1]).mkdir()
            with accepting_loss(*files):  # The fsync of a directory may report the loss of any of its files.
                os.fsync(directory)
    for file in files:
        with accepting_loss(file):
            file.sync()
        os.close(file.descriptor)
        file.check(other)
    assert not (wrong := set(names) ^ set(os.listdir(other))), f"missing or unexpected entries: {wrong}"
    print("all synced data is intact")


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]), sys.argv[3])
