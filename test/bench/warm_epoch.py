"""Writes small files, or measures the second epoch over them. tools/bench calls this program.

One process reads, with as little work as Python allows, so that the file system makes the difference.
"""

import argparse
import os
import random
import time
from pathlib import Path

from everyday import MIB, SAMPLE_BYTES, SAMPLE_FOLDERS, become_other_user, in_workers, verify, write_sample


def files_per_second(paths: list[str]) -> float:
    buffers = [bytearray(MIB)]
    start = time.perf_counter()
    for path in paths:
        descriptor, total = os.open(path, os.O_RDONLY), 0
        while count := os.readv(descriptor, buffers):
            total += count
        os.close(descriptor)
        if total != SAMPLE_BYTES:
            raise OSError(f"{path} ended after {total} bytes")
    return len(paths) / (time.perf_counter() - start)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("verb", choices=("write", "read"), help="`read` prints the files per second")
    parser.add_argument("count", type=int, metavar="FILES")
    parser.add_argument("dir", type=Path, metavar="DIR")
    arguments = parser.parse_args()
    # The paths start above DIR, so that they cross a mount point there.
    paths = [Path(arguments.dir.name, f"{each % SAMPLE_FOLDERS}/{each}.jpg") for each in range(arguments.count)]
    if arguments.verb == "write":
        os.chdir(arguments.dir.parent)
        for path in paths[:SAMPLE_FOLDERS]:
            path.parent.mkdir(parents=True)
        in_workers(write_sample, paths)
        return
    become_other_user(arguments.dir.parent)
    for path in paths:
        verify(path, SAMPLE_BYTES)
    random.Random(1).shuffle(paths)
    print(files_per_second(list(map(str, paths))))


if __name__ == "__main__":
    main()
