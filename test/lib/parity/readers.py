"""Reads a file in one of several ways, past the kernel's cache, and fails at any byte that differs from the model.

read      from start to end
mmap      through a mapping
library   through the Python package, from --source
borders   short ranges across the borders of blocks, units and rows, and across the end
threads   --threads threads share one descriptor, and each reads --reads random ranges
blocks    the same with single blocks of 64 KiB
units     the same with whole units of 1 MiB
errors    each block by itself; prints the number of blocks that fail with EIO
"""

import argparse
import errno
import mmap
import os
import random
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

BLOCK_BYTES, UNIT_BYTES = 1 << 16, 1 << 20


class Reader:
    def __init__(self, args):
        self.args = args
        with args.model.open("rb") as model:  # It may be large and sparse.
            self.model = mmap.mmap(model.fileno(), 0, prot=mmap.PROT_READ)

    def require(self, data, offset, length):
        if data != self.model[offset : offset + length]:
            sys.exit(f"FAILED: {self.args.way}: {self.args.file} differs in the {length} bytes at {offset}")

    def open(self, flags=0):
        descriptor = os.open(self.args.file, os.O_RDONLY | flags)
        os.posix_fadvise(descriptor, 0, 0, os.POSIX_FADV_DONTNEED)
        return descriptor

    def check(self, descriptor, offset, length):
        self.require(os.pread(descriptor, length, offset), offset, length)

    def border_ranges(self):
        borders = [BLOCK_BYTES, *range(UNIT_BYTES, len(self.model), UNIT_BYTES), len(self.model)]
        return [(border - before, length) for border in borders for before, length in ((1, 2), (4097, 70000))]

    def read(self):
        descriptor = self.open()
        for offset in range(0, len(self.model) + 1, UNIT_BYTES):
            self.check(descriptor, offset, UNIT_BYTES)

    def mmap(self):
        with mmap.mmap(self.open(), 0, prot=mmap.PROT_READ) as mapping:
            self.require(mapping[:], 0, len(self.model) + 1)

    def library(self):
        import trainfs

        path, ranges = self.args.file.name, self.border_ranges()
        with trainfs.Volume(self.args.source.removesuffix(":/trainfs"), "trainfs", local_reads=False) as volume:
            for data, each in zip(volume.read_ranges([(path, *each) for each in ranges]), ranges, strict=True):
                self.require(data, *each)
            self.require(volume.read_many([path])[0], 0, len(self.model) + 1)

    def borders(self):
        descriptor = self.open(os.O_DIRECT)
        for offset, length in self.border_ranges():
            self.check(descriptor, offset, length)

    def in_threads(self, choose_range):
        descriptor = self.open(os.O_DIRECT)

        def work(number):
            choice = random.Random(f"{self.args.seed} {number}")
            for _ in range(self.args.reads):
                self.check(descriptor, *choose_range(choice))

        with ThreadPoolExecutor(self.args.threads) as pool:
            list(pool.map(work, range(self.args.threads)))

    def threads(self):
        self.in_threads(lambda choice: (choice.randrange(len(self.model)), choice.randrange(1, 4 * BLOCK_BYTES)))

    def blocks(self):
        self.in_threads(lambda choice: (choice.randrange(0, len(self.model), BLOCK_BYTES), BLOCK_BYTES))

    def units(self):
        self.in_threads(lambda choice: (choice.randrange(0, len(self.model), UNIT_BYTES), UNIT_BYTES))

    def errors(self):
        descriptor, failures = self.open(os.O_DIRECT), 0
        for offset in reversed(range(0, len(self.model), BLOCK_BYTES)):  # This order starts no read-ahead.
            try:
                self.check(descriptor, offset, BLOCK_BYTES)
            except OSError as error:
                if error.errno != errno.EIO:
                    raise
                failures += 1
        print(failures)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("way", choices=["read", "mmap", "library", "borders", "threads", "blocks", "units", "errors"])
    parser.add_argument("file", type=Path, help="for the library, it must be in the root directory")
    parser.add_argument("model", type=Path)
    parser.add_argument("--source", help="HOST:PORT,...:/trainfs")
    parser.add_argument("--threads", type=int, default=32)
    parser.add_argument("--reads", type=int, default=4)
    parser.add_argument("--seed", type=int, default=0)
    args = parser.parse_args()
    getattr(Reader(args), args.way)()


if __name__ == "__main__":
    main()
