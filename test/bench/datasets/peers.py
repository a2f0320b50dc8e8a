"""Shuffled samples per second of trainfs and of other dataset libraries, each in its own format on one mount.

Each run has a new mount, so the client is cold. Each reader has its default shuffle and shard size.
"""

import importlib
import json
import os
import random
import statistics
import time
import warnings

import numpy
import torch.utils.data
from testbed import do, in_processes

import trainfs
from trainfs.datasets import JsonlDataset, ShardDataset, ShardWriter
from trainfs.torch import DataLoader

WORKERS = 2
PEERS = {"webdataset": "webdataset", "litdata": "litdata", "mosaicml-streaming": "streaming"}  # and their modules
# The size of a sample, the batch size, the goal, and the samples in the full and in the quick form.
KINDS = {"1 KiB texts": (1 << 10, 256, 1.5, 400_000, 50_000), "100 KiB images": (100 << 10, 64, 1.0, 16_000, 3_000)}


def contents(size, count):
    """Each begins with its number."""
    filler = random.Random(1).randbytes(size // 2).hex().encode()[8:]
    return (b"%08d%b" % (number, filler) for number in range(count))


def numbers_of(batch):
    return numpy.array([int(sample["data"][:8]) for sample in batch]).tobytes()


def write_shards(path, samples):
    with ShardWriter(path) as writer:
        for data in samples:
            writer.write({"data": data})


def write_jsonl(path, samples):
    path.mkdir()
    with open(path / "rows.jsonl", "w") as file:
        file.writelines(json.dumps({"data": data.decode()}) + "\n" for data in samples)
    do("tfs", "index", path)


def write_webdataset(path, samples):
    """Each worker needs shards of its own."""
    samples = list(samples)
    with ShardWriter(path, shard_size=len(samples) * (len(samples[0]) + 512) // (4 * WORKERS)) as writer:
        for data in samples:
            writer.write({"data": data})


def write_litdata(path, samples):
    from litdata.streaming import Cache

    path.mkdir()
    cache = Cache(str(path), chunk_bytes="64MB")
    for number, data in enumerate(samples):
        cache[number] = {"data": data}
    cache.done()
    cache.merge()


def write_mosaic(path, samples):
    from streaming import MDSWriter

    with MDSWriter(out=str(path), columns={"data": "bytes"}) as writer:
        for data in samples:
            writer.write({"data": data})


def read_webdataset(path, batch_size, **options):
    import webdataset

    dataset = webdataset.WebDataset(sorted(map(str, path.glob("*.tar"))), shardshuffle=100).shuffle(1000)
    return torch.utils.data.DataLoader(dataset, batch_size, **options)


def read_litdata(path, batch_size, **options):
    import litdata

    dataset = litdata.StreamingDataset(str(path), shuffle=True)
    return litdata.StreamingDataLoader(dataset, batch_size=batch_size, **options)


def read_mosaic(path, batch_size, **options):
    import streaming

    streaming.base.util.clean_stale_shared_memory()
    dataset = streaming.StreamingDataset(local=str(path), shuffle=True, batch_size=batch_size)
    return torch.utils.data.DataLoader(dataset, batch_size, **options)


READERS = {
    "ShardDataset": (write_shards, lambda path, size, **options: DataLoader(ShardDataset(path), size, **options)),
    "JsonlDataset": (write_jsonl, lambda path, size, **options: DataLoader(JsonlDataset(path), size, **options)),
    "webdataset": (write_webdataset, read_webdataset),
    "litdata": (write_litdata, read_litdata),
    "mosaicml-streaming": (write_mosaic, read_mosaic),
}


def missing_peers():
    os.environ.update(LITDATA_DISABLE_VERSION_CHECK="1", AWS_EC2_METADATA_DISABLED="true", HF_HUB_OFFLINE="1")
    missing = {}
    for name, module in PEERS.items():
        try:
            importlib.import_module(module)
        except ImportError as error:
            missing[name] = f"not installed ({error})"
    return missing


def measure(testbed, name, size, batch_size, count):
    def epoch(path):
        warnings.simplefilter("ignore")
        begun = time.monotonic()
        loader = READERS[name][1](path, batch_size, num_workers=WORKERS, collate_fn=numbers_of)
        seen = numpy.frombuffer(b"".join(loader), int)
        seconds = time.monotonic() - begun
        assert len(numpy.unique(seen)) > 0.99 * count and (numpy.diff(seen) != 1).mean() > 0.5, name
        return len(seen) / seconds

    with testbed.mount() as mount:
        return in_processes(epoch, [mount / f"{name}-{size}"])[0]


def run_kind(testbed, kind, missing, turns, quick):
    size, batch_size, goal, *counts = KINDS[kind]
    count = counts[quick]
    names = [name for name in READERS if name not in missing and (name != "JsonlDataset" or "texts" in kind)]
    with testbed.mount() as mount:
        for name in names:
            in_processes(lambda each: READERS[each][0](mount / f"{each}-{size}", contents(size, count)), [name])
    os.sync()
    testbed.warm_osts()
    rates = {name: [] for name in names}
    for turn in range(turns):
        for name in names[:: -1 if turn % 2 else 1]:
            rates[name].append(measure(testbed, name, size, batch_size, count))
    medians = {name: statistics.median(each) for name, each in rates.items()}
    print(f"\n| {count:,} {kind}, {WORKERS} workers | samples/s |\n| --- | ---: |")
    for name, result in [*((name, f"{rate:,.0f}") for name, rate in medians.items()), *missing.items()]:
        print(f"| {name} | {result} |")
    if present := [name for name in PEERS if name in medians]:
        best = max(present, key=medians.get)
        ratio, among = medians["ShardDataset"] / medians[best], f"the best of {len(present)} of {len(PEERS)} peers"
        print(f"\nShardDataset : {best}, {among}: {ratio:.2f} (goal: at least {goal})", flush=True)


def run(testbed, turns, quick):
    missing = missing_peers()
    with trainfs.Volume(testbed.host, "trainfs") as volume:
        volume.set_layout("/", "stripe_count=1 copies=1")
    for kind in KINDS:
        run_kind(testbed, kind, missing, 1 if quick else turns, quick)
