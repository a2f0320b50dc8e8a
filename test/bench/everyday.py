"""Runs a researcher's everyday work against a mounted directory. tools/bench calls this program.

It needs Debian's python3-numpy, whose files are the environment that it unpacks.
docs/contributors/benchmarks.md defines the rows.
"""

import argparse
import json
import mmap
import os
import random
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

KIB = 1 << 10
MIB = 1 << 20
PYTHON = "/usr/bin/python3"
PACKAGES = "/usr/lib/python3/dist-packages"
SAMPLE_BYTES = 100 * KIB
SAMPLE_FOLDERS = 20


def execute(*command: str | Path, **environment: str) -> None:
    subprocess.run(command, check=True, stdout=subprocess.DEVNULL, env=os.environ | environment)


def write(path: Path, piece_bytes: int, total_bytes: int, sync: bool = True) -> None:
    data = os.urandom(piece_bytes)
    with open(path, "wb", buffering=0) as file:
        for _ in range(total_bytes // piece_bytes):
            file.write(data)
        if sync:
            os.fsync(file.fileno())


def read(path: Path, piece_bytes: int = MIB, limit_bytes: int = sys.maxsize) -> None:
    buffer, total = bytearray(piece_bytes), 0
    with open(path, "rb", buffering=0) as file:
        while total < limit_bytes and (count := file.readinto(buffer)):
            total += count
        if not 0 < total == min(limit_bytes, os.fstat(file.fileno()).st_size):
            raise OSError(f"{path} ended after {total} bytes")


def read_mapped(path: Path) -> None:
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapping:
        while mapping.read(MIB):
            pass


def write_sample(path: Path) -> None:
    write(path, SAMPLE_BYTES, SAMPLE_BYTES, sync=False)


def in_workers(work: Callable[[Path], None], paths: list[Path]) -> None:
    with ProcessPoolExecutor(4) as pool:
        list(pool.map(work, paths, chunksize=25))


class Day:
    """Runs the selected rows, and whatever they depend on."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        self.top, self.scale, self.remount = arguments.dir, arguments.scale, arguments.remount
        self.wanted = set(arguments.rows.split(","))
        self.rows: dict[str, dict[str, float | str]] = {}

    def row(
        self, name: str, amount: int, unit: str, work: Callable[[], None], cold: bool = False, needed_by: str = ""
    ) -> None:
        """`needed_by` names the later rows that depend on this work."""
        if not self.wanted & {name, *needed_by.split()}:
            return
        if cold and self.remount:
            execute("sh", "-c", self.remount)
            execute(PYTHON, "-c", "import numpy")  # Local programs and libraries must not be cold.
        start = time.perf_counter()
        work()
        value = round(amount / (time.perf_counter() - start), 3)
        if name in self.wanted:
            self.rows[name] = {"value": value, "unit": unit}
            print(f"{name:28} {value:12.1f} {unit}", flush=True)

    def large_files(self) -> None:
        whole, copied, shard, part = (8 * max(1, round(mib * self.scale / 8)) for mib in (640, 128, 24, 256))
        path = self.top / "checkpoint"
        readers = "read_1m_cold read_8k_cold read_8k_again read_mapped_cold"
        self.row("write_8m_fsync", whole, "MiB/s", partial(write, path, 8 * MIB, whole * MIB), needed_by=readers)
        self.row("write_128k_fsync", copied, "MiB/s", partial(write, self.top / "copy", 128 * KIB, copied * MIB))
        self.row("write_8k_fsync", shard, "MiB/s", partial(write, self.top / "shard", 8 * KIB, shard * MIB))
        self.row("read_1m_cold", whole, "MiB/s", partial(read, path), cold=True)
        small_reads = partial(read, path, 8 * KIB, part * MIB)
        self.row("read_8k_cold", part, "MiB/s", small_reads, cold=True, needed_by="read_8k_again")
        self.row("read_8k_again", part, "MiB/s", small_reads)
        self.row("read_mapped_cold", whole, "MiB/s", partial(read_mapped, path), cold=True)

    def samples(self) -> None:
        count = max(SAMPLE_FOLDERS, round(1500 * self.scale))
        paths = [self.top / f"samples/{number % SAMPLE_FOLDERS}/{number}.jpg" for number in range(count)]
        for path in paths[:SAMPLE_FOLDERS]:
            path.parent.mkdir(parents=True)
        writing, epoch = partial(in_workers, write_sample, paths), partial(in_workers, read, paths)
        self.row("write_samples_x4", count, "files/s", writing, needed_by="epoch_cold_x4 epoch_again_x4")
        random.Random(1).shuffle(paths)
        self.row("epoch_cold_x4", count, "files/s", epoch, cold=True, needed_by="epoch_again_x4")
        random.Random(2).shuffle(paths)
        self.row("epoch_again_x4", count, "files/s", epoch)

    def environment(self, local: str) -> None:
        users = "import_cold du_cold copy_tree_out_cold remove_tree"
        if not self.wanted & {"untar_environment", *users.split()}:
            return
        archive, tree = f"{local}/environment.tar", self.top / "numpy"
        execute("tar", "-C", PACKAGES, "-chf", archive, "numpy")
        count = subprocess.check_output(["tar", "-tf", archive]).count(b"\n")
        untar = partial(execute, "tar", "-C", self.top, "-xf", archive)
        self.row("untar_environment", count, "files/s", untar, needed_by=users)
        code = "import numpy, sys; assert numpy.__file__.startswith(sys.argv[1])"
        importing = partial(execute, PYTHON, "-B", "-c", code, self.top, PYTHONPATH=str(self.top))
        self.row("import_cold", 1, "imports/s", importing, cold=True)
        self.row("du_cold", count, "files/s", partial(execute, "du", "-s", tree), cold=True)
        copying = partial(execute, "cp", "-r", tree, local)
        self.row("copy_tree_out_cold", count, "files/s", copying, cold=True, needed_by="remove_tree")
        self.row("remove_tree", count, "files/s", partial(execute, "rm", "-r", tree))


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", type=Path, metavar="DIR", help="an empty directory on the file system under test")
    parser.add_argument("--rows", required=True, metavar="ROW,...", help="rows to run")
    parser.add_argument("--scale", type=float, default=1.0, metavar="F", help="multiply the amount of data by F")
    parser.add_argument("--remount", metavar="CMD", help="shell command that empties the caches")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the results to FILE")
    arguments = parser.parse_args()
    day = Day(arguments)
    day.large_files()
    day.samples()
    with tempfile.TemporaryDirectory(dir="/dev/shm") as local:
        day.environment(local)
    if unknown := day.wanted - day.rows.keys():
        parser.error(f"unknown rows: {', '.join(sorted(unknown))}")
    if arguments.json:
        arguments.json.write_text(json.dumps({"rows": day.rows}, indent=1))


if __name__ == "__main__":
    main()
