"""checked_objects.py WRITER READER CLUSTER SEED: the job of ost_damage_campaign.sh.

It changes files through one mount, and checks them through the other. It takes orders from files in the current
directory: change, read and compare, which it removes when it is done, and stop.
"""

import mmap
import os
import random
import sys
import time
from pathlib import Path

from time_limits import HANG_SECONDS

OSTS = range(3)
# The records and marks of these objects fill several leaf pages of an index.
PINNED = [f"head{ost}/{number}" for ost in OSTS for number in range(40)]
# Only these are removed and created again, because the head of the others may be down.
TRANSIENT = [f"any/{number}" for number in range(40)]
FILE_BYTES_MAX = 256 << 10

writer, reader, cluster = map(Path, sys.argv[1:4])
model = {}
buffer = mmap.mmap(-1, 2 * FILE_BYTES_MAX)


def change(name):
    if name in model and name in TRANSIENT and random.random() < 0.5:
        (writer / name).unlink()
        del model[name]
        return
    content = model.setdefault(name, bytearray())
    file = os.open(writer / name, os.O_WRONLY | os.O_CREAT)
    if len(content) > 1 and random.random() < 0.25:
        del content[random.randrange(1, len(content)) :]
        os.ftruncate(file, len(content))
    else:
        data = random.randbytes(random.randint(1, random.choice((6000, 6000, 6000, 150_000))))
        offset = random.randint(0, min(len(content), FILE_BYTES_MAX - len(data)))
        assert os.pwrite(file, data, offset) == len(data)
        content[offset : offset + len(data)] = data
    os.fsync(file)
    os.close(file)


def check(name):
    if name not in model:
        assert not (reader / name).exists(), f"{name} exists after its removal"
        return
    with open(os.open(reader / name, os.O_RDONLY | os.O_DIRECT), "rb", buffering=0) as file:
        assert buffer[: file.readinto(buffer)] == model[name], f"{name} differs from the model"


def step():
    change(name := random.choice(PINNED + TRANSIENT))
    check(name)
    check(random.choice(PINNED + TRANSIENT))


def change_some():
    for _ in range(15):
        step()


def read_all():
    for name in PINNED + TRANSIENT:
        check(name)


def wrong_replicas():
    inodes = {name: (reader / name).stat().st_ino for name in model}
    for ost in OSTS:
        objects = {int(path.name[:16], 16): path for path in cluster.glob(f"ost{ost}/objects/*/*/*")}
        for name, inode in inodes.items():
            try:
                if objects[inode].read_bytes() != model[name]:
                    yield f"{objects[inode]} differs from the model of {name}"
            except (KeyError, FileNotFoundError):
                yield f"ost{ost} has no replica of {name}"


def compare_replicas():
    end = time.monotonic() + HANG_SECONDS
    while wrong := list(wrong_replicas()):
        assert time.monotonic() < end, "\n".join(wrong)
        time.sleep(0.5)


random.seed(sys.argv[4])
for name in PINNED + TRANSIENT:
    change(name)
while not os.path.exists("stop"):
    step()
    for order, carry_out in ("change", change_some), ("read", read_all), ("compare", compare_replicas):
        if os.path.exists(order):
            carry_out()
            os.unlink(order)
    time.sleep(0.1)
