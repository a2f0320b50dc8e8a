"""Random writes, appends, truncations, syncs and reads on several mounts, checked against byte arrays.

One process owns a FileContents and makes one call at a time, so every read has exactly one correct result.
"""

import os
import random
from collections import deque
from pathlib import Path

FILES = 8
BUSY_FILES = 2  # Only these are modified. The others settle, and are then read from any replica.
STEPS_PER_SELECTION = 300
FILE_BYTES_MAX = 3 << 20
BLOCK_BYTES = 64 << 10
STEPS_REMEMBERED = 12


class Mismatch(Exception):
    """The file system has returned something other than the model."""


def compare(got, wanted, offset=0):
    if got == wanted:
        return
    common = min(len(got), len(wanted))
    same = next((at for at in range(common) if got[at] != wanted[at]), common)
    raise Mismatch(
        f"got {len(got)} bytes, expected {len(wanted)}; they differ from offset {offset + same}: "
        f"got {got[same : same + 8].hex()}, expected {wanted[same : same + 8].hex()}"
    )


def write_all(fd, data, offset):
    if (written := os.pwrite(fd, data, offset)) != len(data):
        raise Mismatch(f"wrote only {written} of {len(data)} bytes at offset {offset}")


class File:
    """A file that is open on every mount."""

    def __init__(self, mounts, name):
        self.name, self.paths = name, [f"{mount}/{name}" for mount in mounts]
        self.history = deque(maxlen=STEPS_REMEMBERED)
        self.create(0)

    def create(self, mount):
        os.close(os.open(self.paths[mount], os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o644))
        self.model = bytearray()
        self.fds = [os.open(path, os.O_RDWR) for path in self.paths]

    def close(self):
        for fd in self.fds:
            os.close(fd)

    def resize_model(self, size):
        del self.model[size:]
        self.model += bytes(size - len(self.model))


class FileContents:
    def __init__(self, mounts, prefix, seed):
        self.random, self.mounts = random.Random(seed), mounts
        self.files = [File(mounts, f"{prefix}.{number}") for number in range(FILES)]
        self.busy, self.steps = [], 0
        self.weights = {
            self.overwrite: 30,
            self.append: 12,
            self.truncate: 5,
            self.sync: 8,
            self.reopen: 3,
            self.replace: 1,
            self.read: 35,
            self.stat: 6,
        }

    def step(self):
        if self.steps % STEPS_PER_SELECTION == 0:
            self.busy = self.random.sample(self.files, BUSY_FILES)
        self.steps += 1
        (call,) = self.random.choices(list(self.weights), list(self.weights.values()))
        file = self.random.choice(self.files if call in (self.read, self.stat) else self.busy)
        mount, offset, length = self.random.randrange(len(self.mounts)), *self.pick_range(file)
        file.history.append(f"step {self.steps}: {call.__name__} on mount {mount}, offset {offset}, length {length}")
        try:
            call(file, mount, offset, length)
        except (Mismatch, OSError) as error:
            raise Mismatch("\n  ".join([f"{file.name}: {error}; its last steps:", *file.history])) from error

    def pick_range(self, file):
        offset = self.random.randrange(min(len(file.model) + 2 * BLOCK_BYTES, FILE_BYTES_MAX))
        length = self.random.randint(1, self.random.choice((100, 5000, 200_000, 1 << 20)))
        if self.random.random() < 0.3:
            return offset - offset % BLOCK_BYTES, length + -length % BLOCK_BYTES
        return offset, length

    def overwrite(self, file, mount, offset, length):
        data = self.random.randbytes(length)
        write_all(file.fds[mount], data, offset)
        file.resize_model(max(len(file.model), offset))
        file.model[offset : offset + length] = data

    def append(self, file, mount, _offset, length):
        if len(file.model) >= FILE_BYTES_MAX:
            return
        data = self.random.randbytes(length)
        with open(file.paths[mount], "ab") as handle:
            handle.write(data)
        file.model += data

    def truncate(self, file, mount, offset, _length):
        os.ftruncate(file.fds[mount], offset)
        file.resize_model(offset)

    def sync(self, file, mount, *_):
        os.fsync(file.fds[mount])

    def reopen(self, file, mount, *_):
        os.close(file.fds[mount])
        file.fds[mount] = os.open(file.paths[mount], os.O_RDWR)

    def replace(self, file, mount, *_):
        file.close()
        os.unlink(file.paths[mount])
        file.create(mount)

    def read(self, file, mount, offset, length):
        if self.random.random() < 0.7:
            os.posix_fadvise(file.fds[mount], 0, 0, os.POSIX_FADV_DONTNEED)
        compare(os.pread(file.fds[mount], length, offset), file.model[offset : offset + length], offset)

    def stat(self, file, mount, *_):
        if (size := os.stat(file.paths[mount]).st_size) != len(file.model):
            raise Mismatch(f"the size is {size}, expected {len(file.model)}")

    def finish(self, directory):
        """Syncs and closes the files, and saves their models in `directory`."""
        for file in self.files:
            for fd in file.fds:
                os.fsync(fd)
            file.close()
            Path(directory, file.name).write_bytes(file.model)


class Overlaps:
    """Writes to a small file that another process overwrites at the same time.

    No model knows which write wins, but all replicas must agree on it.
    """

    NAME = "overlaps"
    BYTES = 4 * BLOCK_BYTES

    def __init__(self, mount, seed):
        self.random = random.Random(seed)
        self.fd = os.open(f"{mount}/{self.NAME}", os.O_CREAT | os.O_RDWR, 0o644)

    def step(self):
        data = self.random.randbytes(self.random.randint(1, self.BYTES // 2))
        write_all(self.fd, data, self.random.randrange(self.BYTES))

    def finish(self, _directory):
        os.fsync(self.fd)
        os.close(self.fd)
