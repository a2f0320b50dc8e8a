"""Reads a tree through a shared buffer, again and again. `python3 -m soak.shared_reader DIRECTORY` is that process.

It prints an empty line when it starts. After its standard input has ended, it reads the tree once more, and prints all
different manifests that it has seen as JSON.
"""

import contextlib
import functools
import itertools
import json
import select
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from typing import Any, BinaryIO

from trainfs import SharedBuffer

from . import manifest
from .base import TIMEOUT_SECONDS, Failure
from .manifest import BLOCK_BYTES

BUFFER_BYTES = 16 * BLOCK_BYTES
POISON = b"\xa5" * BUFFER_BYTES
REST_SECONDS_MAX = 0.5


@contextlib.contextmanager
def reading(top: Path, wanted: dict[str, Any]) -> Iterator[None]:
    """Reads in another process; worker.py says why. No fault excuses an error."""
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE}
    process = subprocess.Popen([sys.executable, "-BS", "-m", __name__, top], text=True, **pipes)
    process.stdout.readline()
    try:
        yield
    finally:
        output, errors = process.communicate(timeout=2 * TIMEOUT_SECONDS)
        if process.returncode:
            raise Failure(f"the reader of {top} with a shared buffer has status {process.returncode}: {errors}")
        for found in json.loads(output):
            manifest.compare(f"{top}, read through a shared buffer,", found, wanted)


def check(top: Path, wanted: dict[str, Any]) -> None:
    with reading(top, wanted):
        pass


def shared_blocks(buffer: SharedBuffer, file: BinaryIO) -> Iterator[memoryview]:
    """The blocks of a batch lie in the buffer in reverse order."""
    places = range(0, BUFFER_BYTES, BLOCK_BYTES)[::-1]
    for start in itertools.count(0, BUFFER_BYTES):
        buffer.memory[:] = POISON  # The data of an earlier read must not pass for that of this one.
        counts = buffer.read(file, [(start + n * BLOCK_BYTES, BLOCK_BYTES, at) for n, at in enumerate(places)])
        yield from (buffer.memory[at : at + count] for at, count in zip(places, counts, strict=True) if count)
        if sum(counts) < BUFFER_BYTES:
            return


def read_repeatedly(top: str) -> list[dict[str, Any]]:
    """The rests grow, so that it is busy when an event strikes, and cheap while a fault delays that event's end."""
    blocks, seen = functools.partial(shared_blocks, SharedBuffer(BUFFER_BYTES)), []
    print(flush=True)
    began, is_last = time.monotonic(), False
    while not is_last:
        is_last = bool(select.select([sys.stdin], [], [], min((time.monotonic() - began) / 20, REST_SECONDS_MAX))[0])
        if (found := manifest.describe(top, blocks)) not in seen:
            seen.append(found)
    return seen


if __name__ == "__main__":
    json.dump(read_repeatedly(sys.argv[1]), sys.stdout)
