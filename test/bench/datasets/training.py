"""An emulated training job: two ranks on two of the four nodes. The accelerator is a sleep, then the ranks meet.

Each epoch has new mounts, as if the dataset were larger than the memory. Only the disk cache outlives them.
"""

import contextlib
import multiprocessing
import time
from typing import NamedTuple

import torch.utils.data
from testbed import do, in_processes, sample_number

from trainfs.torch import DataLoader, FileDataset, Sampler, ShardDataset

RANKS, WORKERS, BATCH, EPOCHS = 2, 1, 128, 5
LINK_RATE = "500mbit"  # Two cores run all nodes, so the job and its network are scaled down.
WAITING_SHARE = 0.4  # of the first setup; the duration of a step is chosen for it


class Setup(NamedTuple):
    name: str
    packed: bool = False
    local: bool = False
    prefetches: bool = False
    cached: bool = False


SETUPS = [
    Setup("loose files"),
    Setup("+ packing", True),
    Setup("+ locality", True, True),
    Setup("+ prefetch", True, True, True),
    Setup("+ disk cache", True, True, True, True),
]


def make_loader(testbed, setup, mount, rank, epoch):
    if setup.packed:
        dataset = ShardDataset(mount / "packed", transform=lambda each: sample_number(each["jpg"]))
    else:
        dataset = FileDataset(mount / "loose", testbed.names, transform=lambda each: sample_number(each["data"]))
    nodes = [f"node{each}" for each in range(RANKS)] if setup.local else None
    sampler = Sampler(dataset, rank=rank, world_size=RANKS, nodes=nodes, sticky=setup.cached)
    sampler.set_epoch(epoch)
    kind = DataLoader if setup.prefetches else torch.utils.data.DataLoader
    return kind(dataset, BATCH, sampler=sampler, num_workers=WORKERS, collate_fn=sum)


def run_epoch(testbed, setup, epoch, step_seconds):
    """Returns the seconds of the epoch, and those in which the accelerator worked, as the mean of the ranks."""
    barrier = multiprocessing.Barrier(RANKS, timeout=600)

    def train(rank):
        barrier.wait()
        begun, working, total = time.monotonic(), 0.0, 0
        for batch in make_loader(testbed, setup, mounts[rank], rank, epoch):
            total += batch
            step = time.monotonic()
            time.sleep(step_seconds)
            working += time.monotonic() - step
            barrier.wait()
            ended = time.monotonic()
        return ended - begun, working, total

    with contextlib.ExitStack() as stack:
        caches = [f"cache_dir={testbed.work}/cache-{rank},cache_size=4G" for rank in range(RANKS)]
        mounts = [stack.enter_context(testbed.mount(rank, caches[rank] * setup.cached)) for rank in range(RANKS)]
        testbed.warm_osts()
        seconds, working, totals = zip(*in_processes(train, range(RANKS)), strict=True)
    assert len(testbed.names) % RANKS or sum(totals) == sum(range(len(testbed.names)))
    return sum(seconds) / RANKS, sum(working) / RANKS


def utilisation(epochs):
    return sum(working for _, working in epochs) / sum(seconds for seconds, _ in epochs)


def run(testbed, step_seconds):
    for node in testbed.networks.nodes.values():
        do(*node["run_by"], *f"tc qdisc replace dev eth0 root tbf rate {LINK_RATE} burst 128k latency 100ms".split())
    steps = len(testbed.names) / RANKS / BATCH
    # The workers read while the accelerator works, so a step need not lengthen the epoch.
    step_seconds = step_seconds or (1 - WAITING_SHARE) * run_epoch(testbed, SETUPS[0], 0, 0)[0] / steps
    print(f"{RANKS} ranks, {EPOCHS} epochs of {steps:.0f} steps of {step_seconds * 1e3:.0f} ms\n")
    print("| setup | waiting, s | less waiting | utilisation | in the first epoch | in later epochs |")
    print("| --- |" + " ---: |" * 5)
    baseline = None
    for setup in SETUPS:
        epochs = [run_epoch(testbed, setup, epoch, step_seconds) for epoch in range(EPOCHS)]
        waiting = sum(seconds - working for seconds, working in epochs)
        baseline = baseline or waiting
        shares = " | ".join(f"{utilisation(part):.1%}" for part in (epochs, epochs[:1], epochs[1:]))
        print(f"| {setup.name} | {waiting:.1f} | {1 - waiting / baseline:.0%} | {shares} |", flush=True)
