"""Runs workloads that are shaped like training against a mounted directory. tools/bench calls this program.

For each row, it copies the data set to DIR, remounts, and runs two epochs. An epoch visits every sample once, in a
seeded order, with newly forked workers. The time runs from the first worker's start to the last worker's end.
It needs the packages of test/lib/harness/python_packages.txt. docs/contributors/benchmarks.md defines the rows.
"""

import argparse
import dataclasses
import json
import multiprocessing
import os
import random
import shutil
import subprocess
import sys
import threading
import time
import zlib
from collections.abc import Callable
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from pathlib import Path
from typing import Any

import numpy
from checkpoints import SafetensorsLoad, ShardedSave
from loaders import ImageFolder, IndexedLines, MappedTokens, NumpySamples, Untar, WebDatasetShards
from samples import MB, Sample, Workload, WrongDataError

HERE = Path(__file__).resolve().parent
EPOCHS = (1, 2)
COPY_THREADS = 4
COPY_BYTES = 1 << 20
WORKLOADS: dict[str, Callable[[float], Workload]] = {
    "numpy_load_60mb": lambda scale: NumpySamples(scale, 10, 60 * MB),
    "numpy_load_140mb": lambda scale: NumpySamples(scale, 4, 140 * MB),
    "jpeg_image_folder": ImageFolder,
    "webdataset_shards": WebDatasetShards,
    "mapped_tokens": MappedTokens,
    "indexed_jsonl": IndexedLines,
    "safetensors_load_x4": SafetensorsLoad,
    "torch_save_x4_fsync": ShardedSave,
    "untar_small_files": Untar,
}


def data_set(name: str, workload: Workload, data: Path) -> tuple[Path, list[Sample]]:
    """Returns the local copy of a row's data. It is generated unless the same code has done so at the same scale."""
    inputs = [*sorted(HERE.glob("*.py")), HERE / "../../lib/harness/python_packages.txt"]
    version = zlib.crc32(b"".join(path.read_bytes() for path in inputs))
    source = data / f"{name}-{workload.scale:g}-{version:08x}"
    index = data / f"{source.name}.json"
    if not (index.exists() and source.exists()):
        index.unlink(missing_ok=True)
        shutil.rmtree(source, ignore_errors=True)
        source.mkdir(parents=True)
        samples = workload.generate(source, numpy.random.default_rng(zlib.crc32(name.encode())))
        unfinished = index.with_suffix(".new")
        unfinished.write_text(json.dumps([dataclasses.astuple(sample) for sample in samples]))
        unfinished.rename(index)
    return source, [Sample(*fields) for fields in json.loads(index.read_text())]


def upload(source: Path, root: Path, samples: list[Sample]) -> None:
    """Copies with plain writes, as a download would."""

    def copy(path: str) -> None:
        with open(source / path, "rb") as original, open(root / path, "wb") as target:
            shutil.copyfileobj(original, target, COPY_BYTES)

    paths = sorted({sample.path for sample in samples})
    for folder in sorted({os.path.dirname(path) for path in paths}):
        (root / folder).mkdir(exist_ok=True)
    with ThreadPoolExecutor(COPY_THREADS) as pool:
        list(pool.map(copy, paths))


class Epoch:
    """One pass over the samples. The workers inherit it through fork(), because modules cannot be pickled."""

    current: "Epoch"

    def __init__(self, workload: Workload, source: Path, root: Path, samples: list[Sample], number: int) -> None:
        self.workload, self.source, self.root, self.number = workload, source, root, number
        order = random.Random(number).sample(samples, len(samples))
        self.shares = [workload.share(order, rank) for rank in range(workload.processes)]
        self.context = multiprocessing.get_context("fork")
        self.barrier = self.context.Barrier(workload.processes)

    @staticmethod
    def work(rank: int) -> tuple[float, float] | None:
        """Returns when the timed part began and ended, or None if another worker has failed."""
        epoch = Epoch.current
        samples = epoch.shares[rank]
        try:
            epoch.workload.prepare(epoch.source, samples)
            epoch.barrier.wait()
            start = time.monotonic()
            epoch.workload.run(epoch.root, samples, epoch.number)
            end = time.monotonic()
            epoch.barrier.wait()  # A worker that checks or exits would take CPU time from the others.
        except threading.BrokenBarrierError:
            return None
        except BaseException:
            epoch.barrier.abort()
            raise
        epoch.workload.check(samples)
        return start, end

    def run(self) -> float:
        """Returns the duration in seconds."""
        Epoch.current = self
        with ProcessPoolExecutor(len(self.shares), self.context) as pool:
            starts, ends = zip(*filter(None, pool.map(Epoch.work, range(len(self.shares)))), strict=True)
        return max(ends) - min(starts)

    def amount(self) -> float:
        """Returns the work of all workers, in MB or in items."""
        samples = [sample for share in self.shares for sample in share]
        return sum(sample.size_bytes for sample in samples) / MB if self.workload.counts_bytes else len(samples)


def shell(command: str | None) -> str:
    return subprocess.run(command, shell=True, check=True, stdout=subprocess.PIPE, text=True).stdout if command else ""


def measure(name: str, arguments: argparse.Namespace) -> dict[str, Any]:
    workload = WORKLOADS[name](arguments.scale)
    source, samples = data_set(name, workload, arguments.data)
    root = arguments.dir / name
    root.mkdir()
    if not workload.writes:
        upload(source, root, samples)
    shell(arguments.remount)
    os.sync()  # The servers must not write back earlier data during the timed part.
    shell(arguments.probe)

    start = time.monotonic()
    workload.begin(root, samples)
    seconds = [time.monotonic() - start, 0.0]
    counts = []
    for index, number in enumerate(EPOCHS):
        epoch = Epoch(workload, source, root, samples, number)
        seconds[index] += epoch.run()
        if arguments.probe:
            counts.append(json.loads(shell(arguments.probe)))
    if workload.writes:
        shell(arguments.remount)
        for number in EPOCHS:
            workload.verify(root, samples, number)

    row = {
        "value": round(len(EPOCHS) * epoch.amount() / sum(seconds), 2),
        "unit": "MB/s" if workload.counts_bytes else f"{workload.item}s/s",
        "epochs": [round(epoch.amount() / each, 2) for each in seconds],
    }
    if counts:
        used_bytes = 0 if workload.writes else sum(sample.size_bytes for sample in samples)
        row |= {"counts": counts, "item": workload.item, "items": len(samples), "used_bytes": used_bytes}
    return row


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("dir", type=Path, metavar="DIR", help="an empty directory on the file system under test")
    parser.add_argument("--data", type=Path, required=True, metavar="DIR", help="local directory for generated data")
    parser.add_argument("--rows", default=",".join(WORKLOADS), metavar="ROW,...", help="rows to run (default: all)")
    parser.add_argument("--scale", type=float, default=1.0, metavar="F", help="multiply the amount of data by F")
    parser.add_argument("--remount", metavar="CMD", help="shell command that empties the client's caches")
    parser.add_argument("--probe", metavar="CMD", help="shell command that prints, as JSON, counts since its last call")
    parser.add_argument("--json", type=Path, metavar="FILE", help="also write the results to FILE")
    arguments = parser.parse_args()
    for name in arguments.rows.split(","):
        if name not in WORKLOADS:
            parser.error(f"unknown row {name}; choose from: {', '.join(WORKLOADS)}")
    return arguments


def main() -> None:
    arguments = parse_arguments()
    rows = {}
    for name in arguments.rows.split(","):
        try:
            rows[name] = measure(name, arguments)
        except WrongDataError as error:
            sys.exit(f"{name}: wrong data: {error}")
        print(f"{name:28} {rows[name]['value']:12.1f} {rows[name]['unit']}", flush=True)
    if arguments.json:
        arguments.json.write_text(json.dumps({"rows": rows}, indent=1))


if __name__ == "__main__":
    main()
