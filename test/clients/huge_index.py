"""See huge_index.sh. The corpus is 500 hard links to one file, so they have one index file too."""

import itertools
import json
import os
import subprocess
import time
from pathlib import Path

import torch.utils.data

from trainfs.datasets import JsonlDataset
from trainfs.torch import DataLoader

FILES, ROWS, BATCH = 500, 200_000, 256
TOP = Path(os.environ["MNT"], "corpus")


def private_megabytes(_):
    """It includes the pages that a forked worker still shares with the main process."""
    status = Path("/proc/self/status").read_text()
    return int(status.partition("RssAnon:")[2].split()[0]) * 1024 / 1e6


def checked_batch(rows):
    assert len({row["n"] for row in rows}) > BATCH * 0.9
    return private_megabytes(None)


def make_corpus():
    TOP.mkdir()
    (TOP / "000.jsonl").write_text("".join(f'{{"n": {number}}}\n' for number in range(ROWS)))
    subprocess.run(["tfs", "index", TOP], check=True)
    path = TOP / ".tfs-index/corpus.json"
    manifest = json.loads(path.read_text())
    for number in range(1, FILES):
        os.link(TOP / "000.jsonl", TOP / f"{number:03}.jsonl")
        manifest["files"].append({**manifest["files"][0], "name": f"{number:03}.jsonl"})
    path.write_text(json.dumps(manifest))


make_corpus()
options = {"num_workers": 2, "multiprocessing_context": "fork"}
pytorch = max(torch.utils.data.DataLoader(range(2), collate_fn=private_megabytes, **options))
for path, batches in (TOP, 700), (f"trainfs://{os.environ['MDS']}/trainfs/corpus", 100):
    begun = time.monotonic()
    dataset = JsonlDataset(path)
    loader = iter(DataLoader(dataset, BATCH, collate_fn=checked_batch, **options))
    next(loader)
    seconds = time.monotonic() - begun
    memory = max(itertools.islice(loader, batches)) - pytorch
    print(f"{path}: first batch after {seconds:.2f} s (goal: 5 s); {memory:.0f} MB in a worker (limit: 200 MB)")
    assert len(dataset) == 10**8 and memory < 200
    del loader
