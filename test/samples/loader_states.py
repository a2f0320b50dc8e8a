"""loader_states.py DIRECTORY: writes datasets, and states of the loader with the samples that follow each.

The stored samples contain states.json, so its format must not change. test/clients/pytorch_datasets.py reads it.
"""

import itertools
import json
import subprocess
import sys
from pathlib import Path

from trainfs.torch import DataLoader, FileDataset, Sampler, ShardDataset

SAMPLERS = [
    {"seed": 5},
    {"shuffle": False},
    {"seed": 7, "rank": 1, "world_size": 3, "window": 2},
    {"seed": 7, "rank": 2, "world_size": 3, "sticky": True, "drop_last": True},
]
BATCH_SIZE, EPOCH, BATCHES_TAKEN = 4, 2, 3


def keys(batches):
    return [key for batch in batches for key in batch["__key__"]]


def record(dataset, options):
    loader = DataLoader(dataset, BATCH_SIZE, sampler=Sampler(dataset, **options))
    loader.set_epoch(EPOCH)
    whole, taken = keys(loader), keys(itertools.islice(loader, BATCHES_TAKEN))
    return {"sampler": options, "batch_size": BATCH_SIZE, "state": loader.state_dict(), "rest": whole[len(taken) :]}


top = Path(sys.argv[1])
(top / "files").mkdir(parents=True)
for number in range(100):
    (top / f"files/{number:03}.txt").write_text(f"{number:<5000}")
subprocess.run(["tfs", "pack", "-q", "-s", "66K", top / "files", top / "shards"], check=True)
datasets = {"files": FileDataset(top / "files"), "shards": ShardDataset(top / "shards")}
states = {name: [record(dataset, options) for options in SAMPLERS] for name, dataset in datasets.items()}
(top / "states.json").write_text(json.dumps(states))
