"""What the workloads have in common: samples, their checksums, and the interface of a workload."""

import zlib
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import numpy

MB = 1_000_000
PAGE_BYTES = 4096
CRC_BYTES_MAX = 16 * PAGE_BYTES


class WrongDataError(Exception):
    """The file system returned other data than was written."""


@dataclass(frozen=True)
class Sample:
    """What a worker reads or writes in one step: a file, or a range of one."""

    path: str  # relative to the directory of the data set
    size_bytes: int
    checksum: int
    offset: int = 0

    def expect(self, found: int) -> None:
        if found != self.checksum:
            raise WrongDataError(f"{self.path} at offset {self.offset}: checksum {found:x}, expected {self.checksum:x}")


def checksum(data: Any, previous: int = 0) -> int:
    """Returns a checksum of a contiguous buffer.

    It is part of the timed work, and a CRC of bulk data is slower than a fast file system. So large buffers are first
    reduced to one sum for each page, which still detects changed, missing and misplaced pages.
    """
    view = memoryview(data).cast("B")
    if len(view) <= CRC_BYTES_MAX:
        return zlib.crc32(view, previous)
    whole = len(view) - len(view) % PAGE_BYTES
    sums = numpy.frombuffer(view[:whole], numpy.uint64).reshape(-1, PAGE_BYTES // 8).sum(axis=1)
    return zlib.crc32(view[whole:], zlib.crc32(sums, previous))


def random_bytes(random: numpy.random.Generator, count: int) -> numpy.ndarray:
    """Returns incompressible data. This is several times faster than Generator.bytes()."""
    return random.bit_generator.random_raw(count // 8 + 1).view(numpy.uint8)[:count]


class Workload:
    """One row. The main process creates it and imports its libraries; each epoch has newly forked workers."""

    processes = 2
    item = "file"  # what a sample is called in the results
    counts_bytes = True  # The result is in MB/s. Otherwise it is in items per second.
    writes = False  # The epochs write the samples, so the data set is not copied to the file system.

    def __init__(self, scale: float) -> None:
        self.scale = scale

    def count(self, full: int, least: int) -> int:
        return max(least, round(full * self.scale))

    def files(self, full: int, size_bytes: int, least: int) -> tuple[int, int]:
        """Returns the number and the size of large files. They shrink only if there cannot be fewer of them."""
        shrink = min(1.0, full * self.scale / least)
        return self.count(full, least), max(CRC_BYTES_MAX, round(size_bytes * shrink))

    def generate(self, source: Path, random: numpy.random.Generator) -> list[Sample]:
        """Writes the data set into the local directory `source`."""
        raise NotImplementedError

    def begin(self, root: Path, samples: list[Sample]) -> None:
        """Runs in the main process, and counts as part of the first epoch."""

    def share(self, samples: list[Sample], rank: int) -> list[Sample]:
        return samples[rank :: self.processes]

    def prepare(self, source: Path, samples: list[Sample]) -> None:
        """Runs in each worker before the timed part. It must not touch the file system under test."""

    def run(self, root: Path, samples: list[Sample], epoch: int) -> None:
        """The timed part of one worker."""
        raise NotImplementedError

    def check(self, samples: list[Sample]) -> None:
        """Runs in each worker when all have finished the timed part."""

    def verify(self, root: Path, samples: list[Sample], epoch: int) -> None:
        """Reads back what an epoch has written. It runs in the main process after a remount, and is not timed."""
