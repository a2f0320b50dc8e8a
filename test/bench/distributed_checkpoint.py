"""Saves a checkpoint with torch.distributed.checkpoint, or loads and verifies it. tools/bench --cpu calls this program.

It prints the CPU seconds of that call.
"""

import argparse
import tempfile
import time
from pathlib import Path

import numpy
import torch
import torch.distributed.checkpoint as dcp

import trainfs.checkpoint

MIB = 1 << 20
TENSORS = 32
CLASSES = {"trainfs": trainfs.checkpoint, "torch": dcp}


def weights(layer: int, total_mib: int) -> torch.Tensor:
    """They are integers, so that equal bits compare as equal."""
    words = numpy.random.default_rng(layer).bit_generator.random_raw(total_mib * MIB // TENSORS // 8)
    return torch.from_numpy(words.view(numpy.int16).reshape(-1, 1024))


def save(classes, path: Path, total_mib: int) -> float:
    state = {f"layers.{layer}.weight": weights(layer, total_mib) for layer in range(TENSORS)}
    start = time.process_time()
    dcp.save(state, storage_writer=classes.FileSystemWriter(path), no_dist=True)
    return time.process_time() - start


def load(classes, path: Path, total_mib: int) -> float:
    model = weights(0, total_mib)
    state = {f"layers.{layer}.weight": torch.ones_like(model) for layer in range(TENSORS)}
    start = time.process_time()
    dcp.load(state, storage_reader=classes.FileSystemReader(path), no_dist=True)
    seconds = time.process_time() - start
    for layer in range(TENSORS):
        if not torch.equal(state[f"layers.{layer}.weight"], weights(layer, total_mib)):
            raise OSError(f"{path} has wrong data in layer {layer}")
    return seconds


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("verb", choices=("save", "load"))
    parser.add_argument("classes", choices=CLASSES, help="whose writer or reader to use")
    parser.add_argument("size_mib", type=int, metavar="MIB")
    parser.add_argument("dir", type=Path, metavar="DIR")
    arguments = parser.parse_args()
    classes = CLASSES[arguments.classes]
    torch.set_num_threads(1)  # as torchrun does
    with tempfile.TemporaryDirectory() as local:  # The first calls import more modules.
        save(classes, Path(local), 1)
        load(classes, Path(local), 1)
    print({"save": save, "load": load}[arguments.verb](classes, arguments.dir, arguments.size_mib))


if __name__ == "__main__":
    main()
