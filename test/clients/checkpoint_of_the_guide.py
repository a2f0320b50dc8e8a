"""Runs the guide's save_checkpoint() in ranks that alternate between two mounts, which are the arguments."""

import itertools
import os
import re
import sys
import uuid
from pathlib import Path

import ranks
import torch
import torch.distributed as dist

MOUNTS = [Path(each) for each in sys.argv[1:]]
GUIDE = Path(os.environ["ROOT"], "docs/users/training.md")
CRASHED = 9

(block,) = (
    each for each in re.findall(r"```python\n(.*?)```", GUIDE.read_text(), re.S) if "def save_checkpoint" in each
)
guide = {}
exec(compile(block, GUIDE.name, "exec"), guide)


def crash_at(point):
    """Ends this process before one of the guide's lines, or before it removes one of the files of a directory."""
    points = itertools.count()

    def reach(is_point):
        if is_point and next(points) == point:
            os._exit(CRASHED)

    def trace(frame, event, _):
        reach(event == "line")
        return trace if frame.f_code.co_filename == GUIDE.name else None

    sys.addaudithook(lambda event, _: reach(event == "os.remove"))
    sys.settrace(trace)


def published(mount, job):
    step = mount / job / "step-7"
    return {each.name: torch.load(each) for each in step.iterdir()} if step.exists() else None


def checkpoint_of(run, count):
    return {f"rank{rank}.pt": (run, rank) for rank in range(count)}


def save_in_rank(rank, count, job, run, victim, point):
    store = dist.FileStore(f"{os.environ['WORK']}/{run}", count)
    dist.init_process_group("gloo", store=store, rank=rank, world_size=count)
    mount = MOUNTS[rank % 2]
    try:
        dist.barrier()
        if rank == victim:
            crash_at(point)
        guide["save_checkpoint"]((run, rank), mount / job, 7)
    except RuntimeError:  # A barrier has lost its peer.
        if victim in (None, rank):
            raise
    else:
        assert published(mount, job) == checkpoint_of(run, count), "the call returned before the step was published"


def save(job, count, victim=None, point=None):
    """Returns whether the rank `victim` has crashed."""
    run, before = uuid.uuid4().hex, published(MOUNTS[1], job)
    processes = ranks.start(save_in_rank, count, job, run, victim, point)
    for process in processes:
        process.join()
    statuses = {process.exitcode for process in processes}
    where = f"{job}: {count} ranks, point {point} of rank {victim}"
    assert statuses <= {0, CRASHED}, where
    for mount in MOUNTS:
        assert published(mount, job) in (checkpoint_of(run, count), before), where
    assert CRASHED in statuses or os.listdir(MOUNTS[1] / job) == ["step-7"], where
    return CRASHED in statuses


def crash_everywhere(victim, is_repeated):
    for point in itertools.count():
        job = f"repeated-{victim}" if is_repeated else f"first-{victim}-{point}"
        if is_repeated and point == 0:
            save(job, 2)
        has_crashed = save(job, 3, victim, point)
        save(job, 2)
        if not has_crashed:
            break
    assert point > 5, "the trace misses the guide's lines"
    print(f"{job}: {point} crashes", flush=True)


crash_everywhere(victim=0, is_repeated=True)
if os.environ.get("TRAINFS_FORM") == "full":
    crash_everywhere(victim=1, is_repeated=True)
    crash_everywhere(victim=0, is_repeated=False)
