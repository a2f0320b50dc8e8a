"""Shuffled rows per second from the same Parquet files: trainfs, Hugging Face `datasets` streaming, and litdata.

The corpus is sorted by class. Each run has a new mount, so the client is cold, and includes opening the dataset. Each
reader has its default shuffle. Imports and litdata's index are not timed.
"""

import importlib
import os
import resource
import statistics
import time
import warnings

import numpy
import torch.utils.data
from testbed import in_processes

import trainfs
from trainfs.torch import DataLoader, ParquetDataset

WORKERS, BATCH_SIZE, GOAL = 2, 256, 1.5
FILES, CLASSES, GROUP_ROWS = 20, 100, 1000
ROWS, QUICK_ROWS = 300_000, 60_000
# The peers, and the modules that they need.
PEERS = {"datasets, streaming": ["datasets"], **dict.fromkeys(["litdata", "litdata, threads"], ("litdata", "polars"))}


def write_corpus(path, rows):
    """A text has 128 random words of 8 bytes, so that Snappy has work to do."""
    import pyarrow.parquet

    path.mkdir()
    random = numpy.random.default_rng(1)
    words = random.integers(ord("a"), ord("z"), (2000, 8), numpy.uint8).view("S8").ravel()
    for number, ids in enumerate(numpy.array_split(numpy.arange(rows), FILES)):
        texts = pyarrow.array(random.choice(words, (len(ids), 128)).view("S1024").ravel()).cast("string")
        table = pyarrow.table({"id": ids, "label": ids * CLASSES // rows, "text": texts})
        pyarrow.parquet.write_table(table, path / f"train-{number:05}-of-{FILES:05}.parquet", GROUP_ROWS)


def read_datasets(path, **options):
    import datasets

    dataset = datasets.load_dataset("parquet", data_files=f"{path}/*.parquet", split="train", streaming=True)
    return torch.utils.data.DataLoader(dataset.shuffle(seed=0), **options)


def read_litdata(path, threads=False, **options):
    """Its own loader refuses forked workers for Parquet, and spawned ones would spend seconds on imports."""
    import litdata
    from litdata.streaming.item_loader import ParquetLoader

    dataset = litdata.StreamingDataset(str(path), item_loader=ParquetLoader(), shuffle=True)
    if threads:
        return litdata.StreamingDataLoader(dataset, backend="thread", **options)
    return torch.utils.data.DataLoader(dataset, **options)


READERS = {
    "ParquetDataset": lambda path, **options: DataLoader(ParquetDataset(path), **options),
    "datasets, streaming": read_datasets,
    "litdata": read_litdata,
    "litdata, threads": lambda path, **options: read_litdata(path, threads=True, **options),
}


def missing_peers(work):
    os.environ.update(LITDATA_DISABLE_VERSION_CHECK="1", AWS_EC2_METADATA_DISABLED="true")
    os.environ.update(HF_HOME=f"{work}/huggingface", HF_HUB_OFFLINE="1", HF_HUB_DISABLE_TELEMETRY="1")
    os.environ.update(HF_DATASETS_DISABLE_PROGRESS_BARS="1", LITDATA_CACHE_DIR=f"{work}/litdata")
    importlib.import_module("trainfs._parquet_format")
    missing = {}
    for name, modules in PEERS.items():
        try:
            for module in modules:
                importlib.import_module(module)
        except ImportError as error:
            missing[name] = f"not installed ({error})"
    return missing


def ids_of(batch):
    return numpy.array([row["id"] for row in batch if len(row["text"]) == 1024]).tobytes()


def classes_per_batch(batches, rows):
    return statistics.mean(len(numpy.unique(ids * CLASSES // rows)) for ids in batches if len(ids) == BATCH_SIZE)


def epoch(name, path, rows):
    """Runs in a new process. Returns rows per second, CPU microseconds per row, and classes per batch."""
    warnings.simplefilter("ignore")
    begun = time.monotonic()
    loader = READERS[name](path, batch_size=BATCH_SIZE, num_workers=WORKERS, collate_fn=ids_of)
    batches = [numpy.frombuffer(batch, int) for batch in loader]
    seconds = time.monotonic() - begun
    cpu = sum(sum(resource.getrusage(who)[:2]) for who in (resource.RUSAGE_SELF, resource.RUSAGE_CHILDREN))
    assert numpy.array_equal(numpy.sort(numpy.concatenate(batches)), numpy.arange(rows)), name
    return rows / seconds, cpu / rows * 1e6, classes_per_batch(batches, rows)


def report(results, missing, rows):
    print(f"\n| {rows:,} rows of 1 KiB, {WORKERS} workers | rows/s | Python's CPU µs per row | classes per batch |")
    print("| --- | ---: | ---: | ---: |")
    medians = {name: numpy.median(runs, axis=0) for name, runs in results.items()}
    for name, (rate, cpu, classes) in medians.items():
        print(f"| {name} | {rate:,.0f} | {cpu:.1f} | {classes:.1f} |")
    for name, reason in missing.items():
        print(f"| {name} | {reason} | | |")
    uniform = numpy.split(numpy.random.default_rng(1).permutation(rows), range(0, rows, BATCH_SIZE))
    print(f"| a uniform shuffle | | | {classes_per_batch(uniform, rows):.1f} |")
    if present := [name for name in PEERS if name in medians]:
        best = max(present, key=lambda name: medians[name][0])
        ratio = medians["ParquetDataset"][0] / medians[best][0]
        among = f"the best of {len(present)} of {len(PEERS)} peers"
        print(f"\nParquetDataset : {best}, {among}: {ratio:.2f} (goal: at least {GOAL})", flush=True)


def run(testbed, turns, quick):
    missing, rows = missing_peers(testbed.work), QUICK_ROWS if quick else ROWS
    with trainfs.Volume(testbed.host, "trainfs") as volume:
        volume.set_layout("/", "stripe_count=1 copies=1")
    with testbed.mount() as mount:
        in_processes(lambda path: write_corpus(path, rows), [mount / "corpus"])
        if "litdata" not in missing:
            in_processes(importlib.import_module("litdata").index_parquet_dataset, [f"{mount}/corpus"])
    os.sync()
    testbed.warm_osts()
    results = {name: [] for name in READERS if name not in missing}
    for turn in range(1 if quick else turns):
        for name in list(results)[:: -1 if turn % 2 else 1]:
            with testbed.mount() as mount:
                results[name] += in_processes(lambda job: epoch(*job), [(name, mount / "corpus", rows)])
    report(results, missing, rows)
