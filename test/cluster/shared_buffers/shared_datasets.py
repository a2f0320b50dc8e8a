"""The datasets use shared buffers for large samples that no cache would keep, and for no others."""

import io
import math
import os
import random
import subprocess
import sys
import tarfile
from pathlib import Path
from unittest import mock

from restarts import Restarter, counter, until
from shared_buffers import MIB, moved, start_child, status_of
from trainfs import _shared_reads
from trainfs._shared_buffer import offer_reads
from trainfs._storage import MountStorage
from trainfs.datasets import FileDataset, TarDataset

writer, mount = sys.argv[1:]
restarter, choice = Restarter(), random.Random(1)
client = os.environ.get("TRAINFS_BUILD", f"{os.environ['ROOT']}/build") + "/src/fuse_client/trainfs-client"


def write_shards(name, sizes):
    os.mkdir(f"{writer}/{name}")
    samples = [choice.randbytes(size) for size in sizes]
    for shard in range(2):
        with tarfile.open(f"{writer}/{name}/{shard}.tar", "w") as archive:
            for number in range(shard * len(sizes) // 2, (shard + 1) * len(sizes) // 2):
                member = tarfile.TarInfo(f"{number:05}.bin")
                member.size = sizes[number]
                archive.addfile(member, io.BytesIO(samples[number]))
    subprocess.run(["tfs", "index", f"{writer}/{name}"], check=True, stdout=subprocess.DEVNULL)
    return samples


def shared_bytes(dataset, samples, kind="bin"):
    before, order = moved(mount), choice.sample(range(len(samples)), len(samples))
    assert [each[kind] for each in dataset.fetch(order)] == [samples[number] for number in order]
    return moved(mount) - before


def work(dataset, samples):
    """A forked worker registers one buffer of its own, however large its batches are."""
    for _ in range(3):
        assert shared_bytes(dataset, samples)
    buffers = {line.split()[4] for line in Path("/proc/self/maps").read_text().splitlines() if "trainfs-buffer" in line}
    assert len(buffers) == 1, buffers


def is_streamed(path):
    with io.FileIO(path) as file:
        return offer_reads(file.fileno()).is_streamed


def remount(option):
    subprocess.run([client, "-o", f"remount,{option}", mount], check=True)


large, small = write_shards("large", [100_000] * 39 + [9 * MIB + 1]), write_shards("small", [4000] * 600)
total = sum(map(len, large))
assert shared_bytes(TarDataset(f"{mount}/large"), large) == 0
os.environ["TRAINFS_SHARED_BUFFERS"] = "always"
assert shared_bytes(TarDataset(f"{mount}/small", read_ahead=False), small) >= 4000 * 600
dataset = TarDataset(f"{mount}/large")
assert shared_bytes(dataset, large) == total
workers = [start_child(lambda: work(dataset, large)) for _ in range(2)]
work(dataset, large)
assert list(map(status_of, workers)) == [0, 0]
storage, content = MountStorage(), Path(f"{writer}/large/0.tar").read_bytes()
file, end = storage.open(f"{mount}/large/0.tar"), len(content)
ranges = [(5, 0), (end - 5, 10), (end + 5, 10), (7, 1 << 60), (end + 5, 1 << 60)]
assert storage.read_ranges([(file, *each) for each in ranges]) == [content[at : at + length] for at, length in ranges]
del os.environ["TRAINFS_SHARED_BUFFERS"]

remount("stream_after=16M")
assert shared_bytes(TarDataset(f"{mount}/large"), large) == 0, "it is less than four times stream_after"
remount("stream_after=1M")
dataset = TarDataset(f"{mount}/large")
assert shared_bytes(dataset, large) == total
workers = [start_child(lambda: work(TarDataset(f"{mount}/large"), large)) for _ in range(2)]
assert list(map(status_of, workers)) == [0, 0]
requests = counter(mount, "request.read")
assert shared_bytes(dataset, large) == total
assert counter(mount, "request.read") - requests <= 4, "a call should read from both shards"
restarter.restart(mount)
assert shared_bytes(dataset, large) == total  # with new offers
if tuple(map(int, os.uname().release.split(".")[:2])) < (6, 6):
    sys.exit()  # That kernel streams nothing.

remount("stream_after=3M")
small = write_shards("cold", [4000] * 600)
until(lambda: is_streamed(f"{mount}/cold/0.tar"), "the mount, which has read more than stream_after, streams it")
streamed = counter(mount, "bytes.streamed")
assert shared_bytes(TarDataset(f"{mount}/cold"), small) == 0
assert counter(mount, "bytes.streamed") == streamed, "small samples need the page cache"

remount("stream_after=1M")
os.mkdir(f"{writer}/files")
for name, data in enumerate(files := [large[-1], large[-1][: 2 * MIB]]):
    with open(f"{writer}/files/{name}", "wb") as file:
        file.write(data)
    # The writer reports its close a moment later. Until then, no other mount streams the file.
    until(lambda path=f"{mount}/files/{name}": is_streamed(path), "the file has no writer")
assert shared_bytes(FileDataset(f"{mount}/files"), files, "data") == sum(map(len, files))
os.environ["TRAINFS_SHARED_BUFFERS"] = "never"
assert shared_bytes(TarDataset(f"{mount}/large"), large) == 0

kept = write_shards("kept", [100_000] * 50)
remount("stream_min=1M")
del os.environ["TRAINFS_SHARED_BUFFERS"]
assert shared_bytes(TarDataset(f"{mount}/kept"), kept) == 0, "the memory cache keeps these files"

remount("shared_buffers=0")
os.environ["TRAINFS_SHARED_BUFFERS"] = "always"
dataset = TarDataset(f"{mount}/large")
_shared_reads._PAUSE_SECONDS = math.inf
assert shared_bytes(dataset, large) == 0
with mock.patch("trainfs._shared_buffer._ioctl", return_value=1) as ioctl:
    assert shared_bytes(dataset, large) == 0
    assert not ioctl.called, "the dataset should not try again after each refusal"
