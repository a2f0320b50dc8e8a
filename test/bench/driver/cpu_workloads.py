"""The rows of `bench --cpu`. docs/contributors/benchmarks.md defines them."""

import contextlib
import os
import sys
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import TextIO

import rows
from commands import BENCH, BenchError, output, printed_number
from cpu_system import Clock, TimedCluster
from saved import Row

MIB = 1 << 20
NODE_MEMORY_MIB = 1024  # Half of it is the lowest streaming threshold that a client chooses.
DATASET_FILE_MIB = 128
CHECKPOINT_SECONDS = 5.5  # By then an MDS has written a checkpoint.


@contextlib.contextmanager
def cpu_time(**clocks: Clock) -> Iterator[dict[str, float]]:
    """Yields a dictionary that has the seconds of each clock after the block."""
    before = {name: clock() for name, clock in clocks.items()}
    seconds: dict[str, float] = {}
    yield seconds
    seconds.update({name: clock() - before[name] for name, clock in clocks.items()})


def per_gigabyte(seconds: dict[str, float], size_mib: int) -> Row:
    parts = {name: round(each / (size_mib * MIB / 1e9), 3) for name, each in seconds.items()}
    return {"value": round(sum(parts.values()), 3), "unit": "CPU s/GB", "parts": parts}


def create(path: Path) -> None:
    os.close(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o666))


def sync_directory(path: Path) -> None:
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


class CpuRun:
    """One run of one build."""

    def __init__(self, cluster: TimedCluster, wanted: list[str], scale: float, python: str, log: TextIO) -> None:
        """`python` has PyTorch."""
        self.cluster, self.wanted, self.scale, self.log = cluster, set(wanted), scale, log
        self.mount, self.python = Path(cluster.mount), python

    def measure(self) -> dict[str, Row]:
        steps = (
            ({rows.QUEUED_CREATE}, self.queued_creates),
            ({rows.SYNC_CREATE}, self.synchronous_creates),
            ({rows.RENAME}, self.renames),
            ({rows.WRITE_CPU, rows.WRITE_SPEED}, self.replicated_write),
            ({rows.DATASET_READ, rows.SHARED_READ}, self.dataset_reads),
            (set(rows.CHECKPOINTS), self.checkpoints),
        )
        return {name: row for its_rows, step in steps if its_rows & self.wanted for name, row in step().items()}

    def scaled(self, count: int) -> int:
        return max(1, round(count * self.scale))

    def new_paths(self, folder: Path, count: int) -> list[Path]:
        folder.mkdir()
        return [folder / f"{number:06}" for number in range(count)]

    def queued_creates(self) -> dict[str, Row]:
        paths = self.new_paths(self.mount / "queued", self.scaled(20_000))
        return {rows.QUEUED_CREATE: self.leader_cost(create, paths)}

    def synchronous_creates(self) -> dict[str, Row]:
        mount = self.cluster.add_mount("synchronous", self.log, "nowrite_behind")
        return {rows.SYNC_CREATE: self.leader_cost(create, self.new_paths(mount / "synchronous", self.scaled(2000)))}

    def renames(self) -> dict[str, Row]:
        paths = self.new_paths(self.mount / "renamed", self.scaled(3000))
        for path in paths:
            create(path.with_suffix(".partial"))
        sync_directory(paths[0].parent)
        return {rows.RENAME: self.leader_cost(lambda path: path.with_suffix(".partial").rename(path), paths)}

    def leader_cost(self, make: Callable[[Path], object], paths: list[Path]) -> Row:
        """`make` leaves a file at its path. All paths are in one directory, which is in the root of a mount."""
        folder, leader = paths[0].parent, self.cluster.leader()
        with cpu_time(leader=self.cluster.mds_clock(leader)) as seconds:
            for path in paths:
                make(path)
            sync_directory(folder)
            time.sleep(CHECKPOINT_SECONDS)
        if self.cluster.leader() != leader:
            raise BenchError("another MDS became the leader during the measurement")
        self.cluster.remount(self.log)
        if wrong := set(os.listdir(self.mount / folder.name)) ^ {path.name for path in paths}:
            raise BenchError(f"{len(wrong)} files in {folder} are missing or left over, such as {min(wrong)}")
        return {"value": round(seconds["leader"] * 1e6 / len(paths), 1), "unit": "CPU us/file"}

    def large_files(self, verb: str, size_mib: int, paths: list[Path], prefix: Sequence[str] = ()) -> float:
        """Returns the CPU seconds of the program's calls."""
        command = [*prefix, sys.executable, str(BENCH / "large_files.py"), verb, str(size_mib), *map(str, paths)]
        return printed_number(command, self.log)

    def replicated_write(self) -> dict[str, Row]:
        if output("findmnt", "-n", "-o", "FSTYPE", "-T", self.cluster.state) == "tmpfs":
            raise BenchError(f"{rows.WRITE_CPU} needs a --dir on a disk")
        size_mib, paths = self.scaled(1024), [self.mount / "large"]
        with cpu_time(client=self.cluster.client_clock(self.mount), OSSs=self.cluster.oss_clock()) as seconds:
            start = time.perf_counter()
            self.large_files("write", size_mib, paths)
            speed = size_mib / (time.perf_counter() - start)
        self.cluster.remount(self.log)
        self.large_files("read", size_mib, paths)
        return {
            rows.WRITE_CPU: per_gigabyte(seconds, size_mib),
            rows.WRITE_SPEED: {"value": round(speed, 1), "unit": "MiB/s"},
        }

    def dataset_reads(self) -> dict[str, Row]:
        """The client and the reader have the memory of a small node, and fill it once before the measurement."""
        filling, measured = NODE_MEMORY_MIB // DATASET_FILE_MIB, self.scaled(8)
        written = self.new_paths(self.mount / "dataset", filling + measured)
        self.large_files("write", DATASET_FILE_MIB, written[:filling])
        begun = time.time()
        self.large_files("write", DATASET_FILE_MIB, written[filling:])
        self.cluster.remount(self.log)
        self.cache_objects(begun)
        on_node = self.cluster.memory_limit(NODE_MEMORY_MIB * MIB)
        mount = self.cluster.add_mount("node", self.log, prefix=on_node)
        paths = [mount / path.relative_to(self.mount) for path in written]

        def cost(verb: str) -> Row:
            self.cluster.restart_client(mount, self.log, on_node)
            self.large_files(verb, DATASET_FILE_MIB, paths[:filling], on_node)
            with cpu_time(client=self.cluster.client_clock(mount)) as seconds:
                reader = self.large_files(verb, DATASET_FILE_MIB, paths[filling:], on_node)
            if verb == "read-shared" and self.cluster.shared_read_bytes(mount) != len(paths) * DATASET_FILE_MIB * MIB:
                raise BenchError("some reads did not use the shared buffer")
            return per_gigabyte(seconds | {"reader": reader}, measured * DATASET_FILE_MIB)

        if self.cluster.shared_read_bytes(mount) is None:
            return dict.fromkeys((rows.DATASET_READ, rows.SHARED_READ), cost("read"))
        verbs = {rows.DATASET_READ: "read", rows.SHARED_READ: "read-shared"}
        return {row: cost(verb) for row, verb in verbs.items() if row in self.wanted}

    def cache_objects(self, written_since: float) -> None:
        """On loopback, a client would be the first to touch the pages that an OSS has read, which is slow in a VM."""
        for path in Path(self.cluster.state).glob("ost*/**/*"):
            with contextlib.suppress(FileNotFoundError):
                if path.is_file() and path.stat().st_size >= MIB and path.stat().st_mtime >= written_since:
                    with open(path, "rb", buffering=0) as file:
                        while file.read(MIB):
                            pass

    def checkpoints(self) -> dict[str, Row]:
        """Each call has a new client."""
        size_mib, results = self.scaled(1024), {}
        for classes in ("trainfs", "torch"):
            names = {verb: f"checkpoint_{verb}_{classes}_cpu" for verb in ("save", "load")}
            if not self.wanted & set(names.values()):
                continue
            for verb, row in names.items():
                arguments = [verb, classes, str(size_mib), str(self.mount / f"checkpoint-{classes}")]
                self.cluster.remount(self.log)
                with cpu_time(client=self.cluster.client_clock(self.mount)) as seconds:
                    own = printed_number([self.python, str(BENCH / "distributed_checkpoint.py"), *arguments], self.log)
                results[row] = per_gigabyte(seconds | {"program": own}, size_mib)
        return results
