"""Runs the selected rows on one mounted system."""

import json
import os
import random
import runpy
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from typing import Any, TextIO

import rows
from commands import BENCH, ROOT, BenchError, printed_number, run
from cpu_system import TimedCluster
from cpu_workloads import CpuRun
from saved import Row
from systems import System

MIB = 1 << 20
GIB = 1 << 30
TINY_FILES, TINY_FILE_BYTES = 10_000, 100
SERVERS_SYNC_SECONDS = 12  # By then an OSS has synced its idle objects, and an MDS has written a checkpoint.
SETTLE_SECONDS = 7  # By then the OSSs have synced and settled the objects that were written.
fio = runpy.run_path(str(BENCH / "fsbench"))["fio"]


def training_python() -> str:
    """Returns the Python that test/clients use. The first call on a machine installs its packages."""
    script = """
        skip() { echo "$*" >&2; exit 1; }
        fail() { skip "$@"; }
        . "$ROOT/test/lib/harness/python_packages.sh"
        need_python_packages >&2
        echo "$python"
    """
    environment = {**os.environ, "ROOT": str(ROOT)}
    done = subprocess.run(["bash", "-ec", script], env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        reason = done.stderr.strip().rpartition("\n")[2]
        raise BenchError(f"cannot install the libraries of the training rows: {reason}")
    return done.stdout.strip()


@dataclass(frozen=True)
class Plan:
    """What is the same for every system."""

    rows: list[str]
    scale: float
    python: str  # for the training rows
    data: Path  # their generated data sets
    log: TextIO


class Run:
    """One run of one system."""

    def __init__(self, system: System, plan: Plan) -> None:
        self.system, self.plan = system, plan
        self.wanted = [row for row in plan.rows if row in system.rows]

    def measure(self) -> dict[str, Row]:
        try:
            self.system.up(self.plan.log)
            results = self.fsbench() | self.access_patterns() | self.shared_file()
            results |= self.everyday() | self.cpu_costs() | self.disk_cost() | self.server_cpu() | self.training()
            results |= self.snapshot_epoch()
            if isinstance(self.system, TimedCluster):
                results |= CpuRun(self.system, self.wanted, self.plan.scale, self.plan.python, self.plan.log).measure()
        finally:
            self.system.down(self.plan.log)
        return {row: results[row] for row in self.wanted if row in results}

    def fsbench(self) -> dict[str, Row]:
        return self.external("fsbench", rows.FSBENCH, [sys.executable, str(BENCH / "fsbench")])

    def everyday(self) -> dict[str, Row]:
        return self.external("everyday", rows.EVERYDAY, [sys.executable, str(BENCH / "everyday.py")])

    def training(self) -> dict[str, Row]:
        command = [self.plan.python, str(BENCH / "training/main.py"), "--data", str(self.plan.data)]
        return self.external("training", rows.TRAINING, command)

    def external(self, folder: str, its_rows: tuple[str, ...], command: list[str]) -> dict[str, Row]:
        """Runs one of the workload programs. They have the same options."""
        selected = ",".join(row for row in its_rows if row in self.wanted)
        if not selected:
            return {}
        work = os.path.join(self.system.mount, folder)
        os.mkdir(work)
        hooks = {"--remount": self.system.remount_command(), "--probe": self.system.probe_command()}
        options = ["--scale", str(self.plan.scale), "--rows", selected]
        options += [f"{option}={hook}" for option, hook in hooks.items() if hook]
        with tempfile.NamedTemporaryFile() as file:
            run([*command, work, *options, "--json", file.name], self.plan.log)
            return dict(json.load(file)["rows"])

    def access_patterns(self) -> dict[str, Row]:
        """Each read starts with a cold client, and gives no advice to the kernel."""
        if not set(rows.ACCESS_PATTERNS) & set(self.wanted):
            return {}
        size = write_large(self.system.mount, self.plan.scale)
        results = {}
        if {"plain_read_cold_client", "cpu_per_gb_read"} & set(self.wanted):
            results["plain_read_cold_client"] = self.cold_read(bs="1M", fadvise_hint=0)
            if self.system.remount_command():
                results["cpu_per_gb_read"] = {"value": round(self.cpu_seconds / (size / 1e9), 3), "unit": "CPU s/GB"}
        if "mmap_read_cold_client" in self.wanted:
            results["mmap_read_cold_client"] = self.cold_read(bs="1M", ioengine="mmap", fadvise_hint=0)
        if "strided_64k_cold_client" in self.wanted:
            results["strided_64k_cold_client"] = self.cold_read(
                "read:448k", bs="64k", io_size=size // 8, fadvise_hint=0
            )
        return results

    def shared_file(self) -> dict[str, Row]:
        """Four writers each write a quarter of one file."""
        if rows.SHARED_FILE not in self.wanted:
            return {}
        part = max(1, int(GIB * self.plan.scale) // 8 // MIB) * MIB
        options = {"rw": "write", "bs": "1M", "numjobs": 4, "size": part, "offset_increment": part, "end_fsync": 1}
        return {rows.SHARED_FILE: self.bandwidth("checkpoint", "write", options)}

    def cpu_costs(self) -> dict[str, Row]:
        if not set(rows.CPU_COSTS) & set(self.wanted):
            return {}
        size = max(4, int(GIB * self.plan.scale) // MIB) * MIB

        def cost(direction: str, **options: int) -> Row:
            self.bandwidth("costs", direction, {"rw": direction, "bs": "1M", "size": size, **options})
            return {"value": round(self.cpu_seconds / (size / 1e9), 3), "unit": "CPU s/GB"}

        self.system.remount(self.plan.log)
        writing = cost("write", end_fsync=1)
        self.system.remount(self.plan.log)
        return dict(zip(rows.CPU_COSTS, (writing, cost("read", fadvise_hint=0)), strict=True))

    def disk_cost(self) -> dict[str, Row]:
        """Counts all writes to the disk, including the journal of its file system and those of other programs."""
        if rows.DISK_COST not in self.wanted:
            return {}
        device = self.system.directory.stat().st_dev
        statistics = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
        if not statistics.exists():
            raise BenchError(f"{rows.DISK_COST} needs a --dir on a block device")

        def settled_bytes() -> int:
            self.system.remount(self.plan.log)
            time.sleep(SERVERS_SYNC_SECONDS)
            os.sync()
            return int(statistics.read_text().split()[6]) * 512

        folder = Path(self.system.mount, "tiny")
        folder.mkdir()
        count = max(1, int(TINY_FILES * self.plan.scale))
        before = settled_bytes()
        for number in range(count):
            (folder / str(number)).write_bytes(os.urandom(TINY_FILE_BYTES))
        return {rows.DISK_COST: {"value": round((settled_bytes() - before) / count), "unit": "B/file"}}

    def snapshot_epoch(self) -> dict[str, Row]:
        if rows.SNAPSHOT_EPOCH not in self.wanted:
            return {}
        folder, count = Path(self.system.mount, "epochs"), str(max(1, round(3000 * self.plan.scale)))
        command = [sys.executable, str(BENCH / "warm_epoch.py")]
        run([*command, "write", count, str(folder)], self.plan.log)
        self.system.remount(self.plan.log)
        with self.system.frozen(folder, self.plan.log) as path:
            rate = printed_number([*command, "read", count, str(path)], self.plan.log)
        return {rows.SNAPSHOT_EPOCH: {"value": round(rate, 1), "unit": "files/s"}}

    def server_cpu(self) -> dict[str, Row]:
        """The files are spread over many directories, so that the client's prefetching saves few lookups."""
        if not set(rows.SERVER_CPU) & set(self.wanted):
            return {}
        folders = [Path(self.system.mount, f"d{number}") for number in range(max(1, int(500 * self.plan.scale)))]
        for folder in folders:
            folder.mkdir()
        files = [folder / f"f{number}" for number in range(4) for folder in folders]

        def cost(call: Callable[[Path], object], paths: list[Path], wait_seconds: int = 0) -> Row:
            before = self.system.cpu_seconds()
            for path in paths:
                call(path)
            time.sleep(wait_seconds)
            return {"value": round((self.system.cpu_seconds() - before) * 1e6 / len(paths), 1), "unit": "CPU us/file"}

        creates = cost(lambda path: path.open("wb").close(), files)
        self.system.remount(self.plan.log)
        random.Random(1).shuffle(files)
        lookups = cost(os.stat, files)
        writes = cost(lambda folder: (folder / "small").write_bytes(os.urandom(4096)), folders, SETTLE_SECONDS)
        return dict(zip(rows.SERVER_CPU, (creates, lookups, writes), strict=True))

    def cold_read(self, rw: str = "read", **options: str | int) -> Row:
        self.system.remount(self.plan.log)
        return self.bandwidth("large", "read", {"rw": rw, **options})

    def bandwidth(self, file: str, direction: str, options: dict[str, Any]) -> Row:
        """Runs fio, and sets `cpu_seconds` to what the system has used meanwhile."""
        self.probe()
        before = self.system.cpu_seconds()
        try:
            job = fio(self.system.mount, direction, filename=os.path.join(self.system.mount, file), **options)[
                direction
            ]
        except RuntimeError as error:
            raise BenchError(error) from None
        self.cpu_seconds = self.system.cpu_seconds() - before
        row: Row = {"value": round(job["bw_bytes"] / 1e6, 2), "unit": "MB/s"}
        if counts := self.probe():
            used_bytes = job["io_bytes"] if direction == "read" else 0
            row.update({"counts": [counts], "item": "call", "items": job["total_ios"], "used_bytes": used_bytes})
        return row

    def probe(self) -> dict[str, int]:
        if not (command := self.system.probe_command()):
            return {}
        done = subprocess.run(command, shell=True, stdout=subprocess.PIPE, stderr=self.plan.log, check=False)
        if done.returncode:
            raise BenchError("cannot read the client's statistics")
        return dict(json.loads(done.stdout))


def write_large(directory: str, gibibytes: float) -> int:
    """Writes the file `large`, and returns its size."""
    chunk = os.urandom(MIB)
    with open(os.path.join(directory, "large"), "wb", buffering=0) as file:
        size = sum(file.write(chunk) for _ in range(max(4, int(GIB * gibibytes) // MIB)))
        os.fsync(file.fileno())
    return size
