"""loader_reads.py MOUNT...: counts the bytes on the loopback interface while loaders read through those cold mounts."""

import itertools
import math
import os
import subprocess
import sys
from pathlib import Path

import numpy

from raw import until
from trainfs._layout import WINDOW_BYTES
from trainfs._read_ahead import background
from trainfs.torch import DataLoader, Sampler, ShardDataset, TokenDataset

MIB = 1 << 20
WRITER, *READERS = map(Path, sys.argv[1:])
FILES, FILE_BYTES = 8, int(os.environ["FILE_MIB"]) * MIB
TOTAL = FILES * FILE_BYTES
WINDOW = TOTAL // math.ceil(TOTAL / WINDOW_BYTES)  # A dataset's windows have equal sizes.


def link_bytes():
    return int(Path("/proc/net/dev").read_text().partition("lo:")[2].split()[0])


def cached_bytes(folder):
    return sum(map(int, subprocess.check_output(["fincore", "-nbo", "RES", *folder.glob("*.bin")]).split()))


def write_tokens(name):
    (WRITER / name).mkdir()
    for number in range(FILES):
        numpy.full(FILE_BYTES, number, "uint8").tofile(WRITER / f"{name}/{number}.bin")


def tokens(mount, name):
    return TokenDataset(mount / name, 2000, dtype="uint8", transform=len)


def bytes_before_batches(dataset, size, count, **options):
    begun = link_bytes()
    return [link_bytes() - begun for _ in itertools.islice(DataLoader(dataset, size, collate_fn=len, **options), count)]


def check_an_epoch_fetches_the_dataset_once():
    begun = link_bytes()
    for rank, mount in enumerate(READERS):
        dataset = tokens(mount, "epoch")
        sampler = Sampler(dataset, rank=rank, world_size=len(READERS), window_bytes=64 * MIB)
        assert sum(DataLoader(dataset, 256, sampler=sampler, num_workers=1, collate_fn=len)) == len(sampler)
    print(f"an epoch on two nodes has fetched {(link_bytes() - begun) / TOTAL:.3f} times the dataset")
    assert link_bytes() - begun <= 1.2 * TOTAL


def check_small_samples_arrive_in_the_background():
    batches = iter(DataLoader(tokens(READERS[0], "small"), 256, collate_fn=len))
    next(batches)
    background.wait(300)  # Its last steps can still be in flight.
    until(lambda: cached_bytes(READERS[0] / "small") >= WINDOW - MIB, 60, "the window has arrived")
    begun = link_bytes()
    assert sum(itertools.islice(batches, 60)) == 60 * 256
    assert link_bytes() - begun < 4 * MIB, link_bytes() - begun


def check_no_batch_waits_for_other_data():
    background.wait(300)
    subprocess.run(
        ["tc", "qdisc", "add", "dev", "lo", "root", "tbf", "rate", "50mbit", "burst", "256k", "latency", "1s"],
        check=True,
    )
    large = bytes_before_batches(ShardDataset(READERS[0] / "large"), 16, 8, prefetch=1)
    small = bytes_before_batches(tokens(READERS[1], "small"), 64, 24, prefetch=1)
    subprocess.run(["tc", "qdisc", "del", "dev", "lo", "root"], check=True)
    print("KiB before each batch:", *([each >> 10 for each in counts] for counts in (large, small)))
    for number, of_large in enumerate(large, 2):
        assert of_large <= 1.2 * number * 16 * 100_000 + MIB
    for number, of_small in enumerate(small, 2):
        assert of_small <= number * (64 * 8192 + 2 * MIB)  # A step of the read-ahead can begin between two batches.


Path("raw").mkdir()
for number in range(400):
    Path(f"raw/{number}.jpg").write_bytes(bytes(100_000))
subprocess.run(["tfs", "pack", "-q", "raw", WRITER / "large"], check=True)
write_tokens("epoch")
write_tokens("small")
subprocess.run(["sync", *WRITER.glob("*/*.bin")], check=True)
check_an_epoch_fetches_the_dataset_once()
check_small_samples_arrive_in_the_background()
check_no_batch_waits_for_other_data()
