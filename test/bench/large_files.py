"""Writes large files, or reads and verifies them, in calls of 1 MiB. tools/bench --cpu calls this program.

`read-shared` reads 16 MiB at a time into a shared buffer instead, and needs the package trainfs.
It prints the CPU seconds of its calls, which leave out the preparation and the verification of the data.
"""

import argparse
import functools
import importlib
import os
import random
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

MIB = 1 << 20
STAMP_BYTES = 64
SHARED_MIB = 16
PATTERN = random.Random(1).randbytes(MIB)


def blocks(path: Path, size_mib: int) -> Iterator[bytearray]:
    """Yields the contents of a file. Each block starts and ends with the file's name and its own number."""
    block = bytearray(PATTERN)
    for number in range(size_mib):
        block[:STAMP_BYTES] = block[-STAMP_BYTES:] = f"{number} {path.name}".encode().ljust(STAMP_BYTES)[:STAMP_BYTES]
        yield block


class Calls:
    def __init__(self, size_mib: int) -> None:
        self.size_mib, self.cpu_seconds = size_mib, 0.0

    def timed(self, call: Callable[..., Any], *arguments: Any) -> Any:
        start = time.process_time()
        result = call(*arguments)
        self.cpu_seconds += time.process_time() - start
        return result

    def write(self, path: Path) -> None:
        descriptor = self.timed(os.open, path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o666)
        for block in blocks(path, self.size_mib):
            if self.timed(os.write, descriptor, block) != MIB:
                raise OSError(f"short write to {path}")
        self.timed(os.fsync, descriptor)
        self.timed(os.close, descriptor)

    def read(self, path: Path) -> None:
        buffer = bytearray(MIB)
        descriptor = self.timed(os.open, path, os.O_RDONLY)
        for number, block in enumerate(blocks(path, self.size_mib)):
            if self.timed(os.readv, descriptor, [buffer]) != MIB or block != buffer:
                raise OSError(f"{path} has wrong data in MiB {number}")
        self.timed(os.close, descriptor)

    @functools.cached_property
    def shared_buffer(self) -> Any:
        return self.timed(importlib.import_module("trainfs").SharedBuffer, SHARED_MIB * MIB)

    def read_shared(self, path: Path) -> None:
        buffer = self.shared_buffer
        descriptor = self.timed(os.open, path, os.O_RDONLY)
        for number, block in enumerate(blocks(path, self.size_mib)):
            start = number % SHARED_MIB * MIB
            if start == 0:
                self.timed(buffer.read, descriptor, [(number * MIB, len(buffer), 0)])
            if block != buffer.memory[start : start + MIB]:
                raise OSError(f"{path} has wrong data in MiB {number}")
        self.timed(os.close, descriptor)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("verb", choices=("write", "read", "read-shared"))
    parser.add_argument("size_mib", type=int, metavar="MIB", help="the size of each file")
    parser.add_argument("paths", type=Path, nargs="+", metavar="FILE")
    arguments = parser.parse_args()
    calls = Calls(arguments.size_mib)
    for path in arguments.paths:
        getattr(calls, arguments.verb.replace("-", "_"))(path)
    print(calls.cpu_seconds)


if __name__ == "__main__":
    main()
