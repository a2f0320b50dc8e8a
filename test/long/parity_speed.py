#!/usr/bin/env python3
"""How fast a file with the code 4+2 reads beside the same file with three copies.

  TRAINFS_BUILD=BUILD parity_speed.py DIR [--pairs N] [--mib N]

A new client reads a file of --mib (1,024) MiB from start to end, and the OSTs do not have it in their page cache. There
are --pairs (7) alternating pairs with all OSTs up, and as many in which two data fragments of the encoded file are on
OSTs that are down. The file with copies is always read with all OSTs up.

It fails if the median of encoded/copies is below 0.95 for the first, or below 0.6 for the second. Run it as root on an
idle machine. The cluster has seven OSTs on seven nodes. It is made in DIR, and goes down afterwards.
"""

import argparse
import contextlib
import mmap
import os
import sys
import time
from pathlib import Path
from statistics import median

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "bench" / "driver"))
from commands import MINICLUSTER, BenchError, program, run

MIB = 1 << 20
HEALTHY_MIN, DEGRADED_MIN = 0.95, 0.6


def touch_free_memory(length):
    """A virtual machine may return large free blocks to its host, and then pays for the first access to them. The page
    cache takes more such blocks for one file than for the other, so the ratio would measure the hypervisor."""
    mmap.mmap(-1, length, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | mmap.MAP_POPULATE).close()


class Bench:
    def __init__(self, directory, log):
        self.state, self.mount, self.log = directory / "cluster", directory / "mnt", log
        self.copies, self.encoded = self.mount / "copies", self.mount / "encoded"

    def minicluster(self, verb, *words):
        run([MINICLUSTER, verb, str(self.state), *map(str, words)], self.log)

    def tfs(self, *words):
        run([program("tfs"), f"--key={self.state}/keys/admin.key", *map(str, words)], self.log)

    def await_healthy(self):
        self.tfs("health", "--wait", 120, self.mount)

    def start(self, mib):
        shape = "--osts", 7, "--racks", 1, "--auth", "--no-manager"
        self.minicluster("up", *shape, "--mount", self.mount, "-o", "nolocal_reads")
        self.await_healthy()
        piece = os.urandom(MIB)
        for path in self.copies, self.encoded:
            with path.open("wb") as file:
                for _ in range(mib):
                    file.write(piece)
                file.flush()
                os.fsync(file.fileno())
        self.tfs("migrate", "--parity", "4+2", self.encoded)

    def object_files(self, pattern="*"):
        return self.state.glob(f"ost*/objects/*/*/{pattern}")

    def holders_of_data(self):
        """Returns the OSTs of fragments 0 and 1. An object's name ends with its fragment plus one, and its stripe."""
        names = [path.parents[3].name for path in self.object_files("*0[12]0000")]
        if len(names) != 2:
            raise BenchError(f"fragments 0 and 1 are on {names}")
        return names

    def read_cold(self, path):
        """Returns MiB per second."""
        self.minicluster("remount", self.mount)
        os.sync()
        for stored in self.object_files():
            with contextlib.suppress(FileNotFoundError), stored.open("rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
        touch_free_memory(3 * path.stat().st_size)  # The client and the OSTs each cache the file.
        buffer, total = bytearray(MIB), 0
        began = time.perf_counter()
        with path.open("rb", buffering=0) as file:
            while count := file.readinto(buffer):
                total += count
        return total / MIB / (time.perf_counter() - began)

    def read_without(self, path, osts):
        for name in osts:
            self.minicluster("stop", name)
        rate = self.read_cold(path)
        for name in osts:
            self.minicluster("start", name)
        self.await_healthy()
        return rate

    def compare(self, title, pairs, osts):
        """Returns the median of encoded/copies."""
        turns, ratios = [(self.copies, []), (self.encoded, osts)], []
        for _ in range(pairs):
            rates = {path: self.read_without(path, down) for path, down in turns}
            turns.reverse()
            copies, encoded = rates[self.copies], rates[self.encoded]
            print(f"{title}: {encoded:6.0f} MiB/s encoded, {copies:6.0f} MiB/s with copies", flush=True)
            ratios.append(encoded / copies)
        print(f"{title}: the median of encoded/copies is {median(ratios):.2f}")
        return median(ratios)


def measure(args, log):
    bench = Bench(args.dir.resolve(), log)
    try:
        bench.start(args.mib)
        healthy = bench.compare("healthy", args.pairs, [])
        degraded = bench.compare("two OSTs down", args.pairs, bench.holders_of_data())
    finally:
        bench.minicluster("down")
    if missed := ["the healthy read"] * (healthy < HEALTHY_MIN) + ["the degraded read"] * (degraded < DEGRADED_MIN):
        sys.exit(f"FAILED: too slow: {', '.join(missed)}")


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", type=Path, help="an empty directory")
    parser.add_argument("--pairs", type=int, default=7)
    parser.add_argument("--mib", type=int, default=1024)
    args = parser.parse_args()
    if not args.dir.is_dir() or os.listdir(args.dir):
        parser.error(f"{args.dir} is not an empty directory")
    with open(args.dir / "log", "w") as log:
        try:
            measure(args, log)
        except BenchError as error:
            sys.exit(f"FAILED: {error}; see {log.name}")


if __name__ == "__main__":
    main()
