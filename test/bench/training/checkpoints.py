"""Workloads that load and save model weights on four ranks."""

import importlib
import os
from pathlib import Path
from typing import Any

import numpy
from samples import MB, Sample, Workload, checksum, random_bytes

TENSORS_PER_FILE = 16


def state_checksum(state: dict[str, Any]) -> int:
    total = 0
    for name in sorted(state):
        total = checksum(state[name].numpy(), total)
    return total


class Checkpoint(Workload):
    processes = 4

    def __init__(self, scale: float) -> None:
        super().__init__(scale)
        self.torch = importlib.import_module("torch")
        self.torch.set_num_threads(1)  # As torchrun does. A thread pool would not survive the fork either.

    def random_state(self, random: numpy.random.Generator, size_bytes: int) -> dict[str, Any]:
        """Returns a state dict of 16-bit weights. They are integers, so that copies preserve every bit pattern."""
        tensor_bytes = size_bytes // TENSORS_PER_FILE // 2 * 2
        return {
            f"layers.{layer}.weight": self.torch.from_numpy(random_bytes(random, tensor_bytes).view(numpy.int16))
            for layer in range(TENSORS_PER_FILE)
        }


class SafetensorsLoad(Checkpoint):
    """Every rank loads all files of a model into its own weights, as data-parallel ranks do when they start."""

    def __init__(self, scale: float) -> None:
        super().__init__(scale)
        self.safetensors = importlib.import_module("safetensors.torch")

    def generate(self, source: Path, random: numpy.random.Generator) -> list[Sample]:
        count, size_bytes = self.files(2, 200 * MB, least=2)
        samples = []
        for index in range(count):
            path = source / f"model-{index + 1:05d}-of-{count:05d}.safetensors"
            state = self.random_state(random, size_bytes)
            self.safetensors.save_file(state, path)
            samples.append(Sample(path.name, path.stat().st_size, state_checksum(state)))
        return samples

    def share(self, samples: list[Sample], rank: int) -> list[Sample]:
        return sorted(samples, key=lambda sample: sample.path)

    def prepare(self, source: Path, samples: list[Sample]) -> None:
        self.weights = {}
        for sample in samples:
            shapes = self.safetensors.load_file(source / sample.path)
            self.weights[sample] = {name: self.torch.ones_like(tensor) for name, tensor in shapes.items()}

    def run(self, root: Path, samples: list[Sample], epoch: int) -> None:
        for sample in samples:
            # load_file only maps the file. The copy reads it.
            for name, tensor in self.safetensors.load_file(root / sample.path).items():
                self.weights[sample][name].copy_(tensor)

    def check(self, samples: list[Sample]) -> None:
        for sample in samples:
            sample.expect(state_checksum(self.weights[sample]))


class ShardedSave(Checkpoint):
    """Every rank saves its own shard under a temporary name, calls fsync, and renames the file."""

    writes = True

    def __init__(self, scale: float) -> None:
        super().__init__(scale)
        self.torch.save({}, os.devnull)  # The first call imports more modules.

    def generate(self, source: Path, random: numpy.random.Generator) -> list[Sample]:
        samples = []
        for rank in range(self.processes):
            path, state = source / f"rank{rank}.pt", self.random_state(random, self.count(64 * MB, least=MB // 10))
            self.torch.save(state, path)
            samples.append(Sample(path.name, path.stat().st_size, state_checksum(state)))
        return samples

    def prepare(self, source: Path, samples: list[Sample]) -> None:
        self.states = {sample: self.torch.load(source / sample.path) for sample in samples}

    def run(self, root: Path, samples: list[Sample], epoch: int) -> None:
        for sample in samples:
            temporary = root / f"epoch{epoch}-{sample.path}.tmp"
            with open(temporary, "wb") as file:
                self.torch.save(self.states[sample], file)
                file.flush()
                os.fsync(file.fileno())
            temporary.rename(temporary.with_suffix(""))

    def verify(self, root: Path, samples: list[Sample], epoch: int) -> None:
        for sample in samples:
            sample.expect(state_checksum(self.torch.load(root / f"epoch{epoch}-{sample.path}")))
