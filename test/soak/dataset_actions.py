"""Datasets of the Python package. `python3 -m soak.dataset_actions` is their reader."""

import gzip
import json
import os
import random
import sys

import trainfs
from trainfs._read_ahead import background
from trainfs.datasets import JsonlDataset, ShardDataset

from . import machine
from .actions import FileAction
from .base import CommandFailed, Failure, execute

ROWS, BATCH, EPOCHS = 2000, 128, 2


def row(label, number):
    choice = random.Random(f"{label} {number}")
    return {"number": number, "text": choice.randbytes(choice.randrange(1000)).hex()}


class ReadDataset(FileAction):
    """Indexes and packs a corpus, and reads both forms in shuffled order, through a mount and by URL."""

    def perform(self):
        names = [mount.name for mount in self.run.mounts if mount.name != "user-mount"]
        with self.run.claim(names, self.random) as name, self.run.unsynced_writes:
            self.write(self.run.dir / name / self.label)
        with self.run.claim(names, self.random) as name:  # A crash of its client could fail a read.
            self.say(f"reads {self.label} on {name} and by URL")
            self.read(self.run.dir / name)
        self.tfs("rm", "-r", self.mount / self.label)

    def write(self, top):
        rows = self.run.dir / self.name
        rows.write_text("".join(json.dumps(row(self.label, number)) + "\n" for number in range(ROWS)))
        execute("mkdir", "-p", top / "corpus")
        execute("dd", f"if={rows}", f"of={top}/corpus/rows.jsonl", "bs=1M", "conv=fsync")
        rows.write_bytes(gzip.compress(rows.read_bytes(), 1))
        execute("dd", f"if={rows}", f"of={top}/rows.json.gz", "bs=1M", "conv=fsync")
        self.tfs("pack", "--quiet", "--jsonl", "rows", "--shard-size", "1M", top / "*.json.gz", top / "packed")
        self.tfs("index", top / "corpus")

    def read(self, mount):
        """Reads in another process; worker.py says why. No fault excuses an error."""
        library = machine.plain_library("src/library/libtrainfs.so.1")
        reader = "env", f"TRAINFS_LIBRARY={library}", sys.executable, "-BS", "-m", __name__
        hosts, log = self.cluster.source.partition(":/")[0], self.cluster.logs / f"library-{self.name}.log"
        try:
            execute(*reader, self.label, mount, hosts, self.cluster.key("client"), log)
        except CommandFailed as failure:
            raise Failure(str(failure)) from None


def check(path, dataset, wanted):
    if len(dataset) != ROWS:
        sys.exit(f"{path} has {len(dataset)} samples, should have {ROWS}")
    steps = dataset.read_ahead_steps(range(ROWS))
    if dataset.expect_windows(dataset.total_bytes):  # as the sampler does
        background.start(steps)
    for epoch in range(EPOCHS):
        order = random.Random(epoch).sample(range(ROWS), ROWS)
        for batch in (order[at : at + BATCH] for at in range(0, ROWS, BATCH)):
            for number, sample in zip(batch, dataset.__getitems__(batch), strict=True):
                if sample != wanted[number]:
                    sys.exit(f"{path}: sample {number} is {sample}, should be {wanted[number]}")


def read_all(label, mount, hosts, key, log):
    wanted = [row(label, number) for number in range(ROWS)]
    with trainfs.Volume(hosts.split(","), "trainfs", log_file=log, key=key, connect_timeout=60) as connected:
        for root, volume in (mount, None), (f"trainfs://{hosts}/trainfs", connected):
            corpus, packed = (os.path.join(root, label, name) for name in ("corpus", "packed"))
            check(corpus, JsonlDataset(corpus, volume=volume), wanted)
            check(packed, ShardDataset(packed, volume=volume, transform=lambda each: json.loads(each["json"])), wanted)


if __name__ == "__main__":
    read_all(*sys.argv[1:])
