"""endless_training.py DIRECTORY CONTROL: trains on files in DIRECTORY, and saves and checks a checkpoint after each
epoch, until CONTROL.stop exists. Any error or wrong value ends it with a traceback."""

import os
import sys
import time
from pathlib import Path

import torch

SAMPLES = 64
root, stop = Path(sys.argv[1]), Path(sys.argv[2] + ".stop")


def sample(number):
    return torch.randn(4096, generator=torch.Generator().manual_seed(number))


def load(numbers):
    batch = []
    for number in numbers:
        with open(root / f"{number}.pt", "rb") as file:
            batch.append(torch.load(file))
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)  # The next epoch must ask the servers.
        assert torch.equal(batch[-1], sample(number)), number
    return torch.stack(batch)


torch.set_num_threads(1)
root.mkdir()
for number in range(SAMPLES):
    torch.save(sample(number), root / f"{number}.pt")
model = torch.nn.Linear(4096, 16)
optimizer = torch.optim.SGD(model.parameters(), lr=1e-4)
loader = torch.utils.data.DataLoader(range(SAMPLES), batch_size=16, shuffle=True, num_workers=1, collate_fn=load)
epochs = 0
with open(root / "log", "a+") as log:  # It stays open through all restarts.
    while not stop.exists():
        for batch in loader:
            optimizer.zero_grad()
            model(batch).square().mean().backward()
            optimizer.step()
        with open(root / "checkpoint.new", "wb") as file:
            torch.save(model.state_dict(), file)
            file.flush()
            os.fsync(file.fileno())
        os.replace(root / "checkpoint.new", root / "checkpoint")
        assert torch.equal(torch.load(root / "checkpoint")["weight"], model.weight)
        print(epochs, file=log, flush=True)
        os.fsync(log.fileno())
        print("epoch", epochs, flush=True)
        epochs += 1
        time.sleep(0.2)  # It leaves the servers some CPU time.
    log.seek(0)
    assert log.read().split() == [str(epoch) for epoch in range(epochs)]
