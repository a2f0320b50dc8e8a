"""Runs a researcher's everyday work against a mounted directory. tools/bench calls this program.

It needs root, rsync, and Debian's python3-numpy, whose files are the environment that it unpacks.
docs/contributors/benchmarks.md defines the rows.
"""

import argparse
import json
import mmap
import multiprocessing
import os
import random
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path
from typing import Any

KIB = 1 << 10
MIB = 1 << 20
PYTHON = "/usr/bin/python3"
PACKAGES = "/usr/lib/python3/dist-packages"
SAMPLE_BYTES = 100 * KIB
SAMPLE_FOLDERS = 20
OTHER_USER = 65534  # and group
CHUNK_BYTES, COMMIT_BYTES = 20_000, 2_000
RANKS, READS_PER_TASK, READ_BYTES = 4, 50, 16 * KIB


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


def content(path: Path, size_bytes: int) -> bytes:
    """Each file name has other bytes."""
    return random.Random(path.name).randbytes(size_bytes)


def store(path: Path, data: bytes, sync: bool = False) -> None:
    with open(path, "wb", buffering=0) as file:
        file.write(data)
        if sync:
            os.fsync(file.fileno())


def write_sample(path: Path) -> None:
    store(path, content(path, SAMPLE_BYTES))


def publish(path: Path, size_bytes: int, sync: bool = False) -> None:
    temporary = Path(f"{path}.partial")
    store(temporary, content(path, size_bytes), sync)
    os.replace(temporary, path)


def verify(path: Path, size_bytes: int) -> None:
    if path.read_bytes() != content(path, size_bytes):
        raise OSError(f"{path} has wrong data")


def verify_published(paths: list[Path], size_bytes: int) -> None:
    if wrong := set(paths[0].parent.iterdir()) ^ set(paths):
        raise OSError(f"{len(wrong)} files are missing or left over, such as {min(wrong)}")
    in_workers(partial(verify, size_bytes=size_bytes), paths)


def become_other_user(directory: Path) -> None:
    os.chdir(directory)
    os.setgroups([])
    os.setgid(OTHER_USER)
    os.setuid(OTHER_USER)


def in_workers(
    work: Callable[[Any], None],
    items: Sequence[Any],
    workers: int = 4,
    batch: int = 25,
    start: Callable[[], None] | None = None,
) -> None:
    with ProcessPoolExecutor(workers, multiprocessing.get_context("fork"), start) as pool:
        list(pool.map(work, items, chunksize=batch))


class RandomReads:
    """Tasks that each open one of a few files, and read it at random offsets. They keep the data for `verify`."""

    received: mmap.mmap  # The workers inherit it.

    def __init__(self, folder: Path, tasks: int, file_mib: int) -> None:
        self.paths = [folder / f"rank{rank}" for rank in range(RANKS)]
        self.tasks, self.file_bytes = range(tasks), file_mib * MIB
        RandomReads.received = mmap.mmap(-1, tasks * READS_PER_TASK * READ_BYTES, mmap.MAP_SHARED | mmap.MAP_POPULATE)
        folder.mkdir()
        for path in self.paths:
            publish(path, self.file_bytes, sync=True)

    def reads(self, task: int) -> list[tuple[int, slice]]:
        """Returns the offset of each read in the file, and its place in `received`."""
        return [
            (random.Random(each).randrange(self.file_bytes - MIB), slice(each * READ_BYTES, (each + 1) * READ_BYTES))
            for each in range(task * READS_PER_TASK, (task + 1) * READS_PER_TASK)
        ]

    def run(self, task: int) -> None:
        descriptor = os.open(self.paths[task % RANKS], os.O_RDONLY)
        for offset, place in self.reads(task):
            self.received[place] = os.pread(descriptor, READ_BYTES, offset)
        os.close(descriptor)

    def verify(self) -> None:
        for rank, path in enumerate(self.paths):
            data = content(path, self.file_bytes)
            for task in self.tasks[rank::RANKS]:
                for offset, place in self.reads(task):
                    if self.received[place] != data[offset : offset + READ_BYTES]:
                        raise OSError(f"{path} has wrong data at offset {offset}")


class Day:
    """Runs the selected rows, and whatever they depend on."""

    def __init__(self, arguments: argparse.Namespace) -> None:
        self.top, self.scale, self.remount = arguments.dir, arguments.scale, arguments.remount
        self.wanted = set(arguments.rows.split(","))
        self.rows: dict[str, dict[str, float | str]] = {}

    def empty_caches(self) -> None:
        if self.remount:
            execute("sh", "-c", self.remount)
            execute(PYTHON, "-c", "import numpy")  # Local programs and libraries must not be cold.

    def row(
        self, name: str, amount: int, unit: str, work: Callable[[], None], cold: bool = False, needed_by: str = ""
    ) -> None:
        """`needed_by` names the later rows that depend on this work."""
        if not self.wanted & {name, *needed_by.split()}:
            return
        if cold:
            self.empty_caches()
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
        later_epochs = "epoch_again_x4 epoch_other_user_x4"
        self.row("write_samples_x4", count, "files/s", writing, needed_by=f"epoch_cold_x4 {later_epochs}")
        random.Random(1).shuffle(paths)
        self.row("epoch_cold_x4", count, "files/s", epoch, cold=True, needed_by=later_epochs)
        random.Random(2).shuffle(paths)
        self.row("epoch_again_x4", count, "files/s", epoch)
        if "epoch_other_user_x4" in self.wanted:
            # The paths cross the mount point, as a job's do, but no directory above it that may be private.
            base = self.top.parent.parent
            paths = [path.relative_to(base) for path in paths]
            as_other_user = partial(in_workers, items=paths, start=partial(become_other_user, base))
            as_other_user(partial(verify, size_bytes=SAMPLE_BYTES))
            random.Random(3).shuffle(paths)
            self.row("epoch_other_user_x4", count, "files/s", partial(as_other_user, read))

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

    def renames(self, local: str) -> None:
        """A new client verifies the files, so that they come from the servers."""
        if not self.wanted & {"rsync_tree", "write_rename_x4", "fsync_rename_x4"}:
            return
        self.empty_caches()
        checks = []
        if "rsync_tree" in self.wanted:
            source, target = Path(local, "sources"), self.top / "synced"
            shutil.copytree(f"{PACKAGES}/numpy", source, ignore=shutil.ignore_patterns("__pycache__"))
            count = sum(path.is_file() for path in source.rglob("*"))
            execute("rsync", "--version")  # It must not be cold.
            self.row("rsync_tree", count, "files/s", partial(execute, "rsync", "-a", f"{source}/", f"{target}/"))
            checks.append(partial(subprocess.run, ["diff", "-rq", source, target], check=True))
        for name, files, size_bytes, sync in (
            ("write_rename_x4", 1000, CHUNK_BYTES, False),
            ("fsync_rename_x4", 400, COMMIT_BYTES, True),
        ):
            if name in self.wanted:
                share = max(1, round(files * self.scale / 4))
                paths = [self.top / name / str(number) for number in range(4 * share)]
                paths[0].parent.mkdir()
                work = partial(publish, size_bytes=size_bytes, sync=sync)
                self.row(name, len(paths), "files/s", partial(in_workers, work, paths, batch=share))
                checks.append(partial(verify_published, paths, size_bytes))
        self.empty_caches()
        for check in checks:
            check()

    def random_reads(self) -> None:
        if "random_16k_cold_x16" not in self.wanted:
            return
        share = max(1, round(2 * self.scale))
        reads = RandomReads(self.top / "step", 16 * share, max(2, round(64 * self.scale)))
        work = partial(in_workers, reads.run, reads.tasks, workers=16, batch=share)
        self.row("random_16k_cold_x16", len(reads.tasks) * READS_PER_TASK, "reads/s", work, cold=True)
        reads.verify()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", type=Path, metavar="DIR", help="an empty directory in the root of the mount under test")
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
        day.renames(local)
    day.random_reads()
    if unknown := day.wanted - day.rows.keys():
        parser.error(f"unknown rows: {', '.join(sorted(unknown))}")
    if arguments.json:
        arguments.json.write_text(json.dumps({"rows": day.rows}, indent=1))


if __name__ == "__main__":
    main()
