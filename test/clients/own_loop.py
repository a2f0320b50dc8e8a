"""What the jobs of pytorch_frameworks.py share. As a program, it is the job that torchrun starts."""

import json
import os
import sys
from pathlib import Path

import torch

from trainfs.torch import DataLoader, ShardDataset

SAMPLES, BATCH, EPOCHS = 101, 4, 2
STEPS = 13  # in an epoch on two ranks
STOP = STEPS + 5  # in the second epoch, so that a resume must restore both the epoch and the position


def decode(sample):
    return {"number": int(sample["txt"])}


class Job:
    """One rank's part of the first run, or of the resumed one."""

    def __init__(self, directory, is_resumed):
        self.directory, self.is_resumed, self.rank = Path(directory), is_resumed, int(os.environ["RANK"])
        self.dataset = ShardDataset(self.directory.parent / "packed", transform=decode)
        self.checkpoint, self.steps = self.directory / "checkpoint", 0

    def record(self, epoch, batch):
        """Returns whether the job must now save a checkpoint and stop."""
        with open(self.directory / f"rank{self.rank}.jsonl", "a") as log:
            print(json.dumps([epoch, batch["number"].tolist()]), file=log)
        self.steps += 1
        return not self.is_resumed and self.steps == STOP

    def loop(self, loader, sampler, state):
        """The manual's loop. Only rank 0 saves what state() returns."""
        first = 0
        if self.is_resumed:
            first, saved = torch.load(self.checkpoint, weights_only=False)
            (loader if hasattr(loader, "load_state_dict") else sampler).load_state_dict(saved)
        for epoch in range(first, EPOCHS):
            sampler.set_epoch(epoch)
            for batch in loader:
                if self.record(epoch, batch):
                    if self.rank == 0:
                        torch.save((epoch, state()), self.checkpoint)
                    return


if __name__ == "__main__":
    job = Job(sys.argv[1], sys.argv[2] == "True")
    loader = DataLoader(job.dataset, BATCH, num_workers=1 + job.is_resumed)
    torch.distributed.init_process_group("gloo")
    job.loop(loader, loader.sampler, loader.state_dict)
    torch.distributed.barrier()
    torch.distributed.destroy_process_group()
