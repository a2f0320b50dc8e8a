"""Epochs over a data set that is too large for a mount's page cache."""

from . import counters
from .actions import FileAction, Incomplete
from .base import CommandFailed, Failure, execute

# With these options, files count as large from 256 KiB on. They stay set, so the model's files are streamed too.
OPTIONS = "stream_after=2M,memory_cache=64M"
SHARDS, SHARD_BYTES, EPOCHS = 8, 700_000, 3


def streamed_bytes(mount):
    return counters.read(mount)["bytes.streamed"]


class StreamDataset(FileAction):
    """One mount reads shuffled epochs, and another overwrites a part of some shards between them."""

    def perform(self):
        mounts = [mount for mount in self.run.mounts if mount.name != "user-mount"]
        readers = [mount.name for mount in mounts if "stream_min" not in mount.options]
        if not readers:
            raise Incomplete
        self.local = self.run.dir / self.name
        self.local.mkdir(exist_ok=True)
        self.writers, self.reader = [mount.name for mount in mounts], self.random.choice(readers)
        self.say(f"reads {self.label} on {self.reader}")
        self.write(range(SHARDS), 0, SHARD_BYTES)
        streamed = 0
        for _ in range(EPOCHS):
            streamed += self.read()
            self.write(self.random.sample(range(SHARDS), 2), self.random.randrange(SHARD_BYTES), 100_000)
        self.tfs("rm", "-r", self.mount / self.label)
        if not streamed:  # The mount had no lease, or its kernel cannot stream.
            raise Incomplete

    def write(self, shards, offset, length):
        with self.run.claim(self.writers, self.random) as name, self.run.unsynced_writes:
            top = self.run.dir / name / self.label
            execute("mkdir", "-p", top)
            for shard in shards:
                with open(self.local / str(shard), "r+b" if offset else "wb") as file:
                    file.seek(offset)
                    file.write(self.random.randbytes(length))
                part = f"skip={offset}", f"seek={offset}", "iflag=skip_bytes", "oflag=seek_bytes"
                conversion = "conv=fsync,notrunc" if offset else "conv=fsync"
                execute("dd", f"if={self.local}/{shard}", f"of={top}/{shard}", "bs=1M", *part, conversion)

    def read(self):
        """Returns the bytes that the mount has streamed meanwhile. No fault excuses an error."""
        with self.run.claim([self.reader], self.random):  # A crash of its client could fail a read.
            mount, copy = self.run.dir / self.reader, self.local / "copy"
            execute("trainfs-client", "-o", f"remount,{OPTIONS}", mount)
            before = streamed_bytes(mount)
            for shard in self.random.sample(range(SHARDS), SHARDS):
                path, size = mount / self.label / str(shard), self.random.choice((65536, 100_001, 1 << 20))
                try:
                    execute("dd", f"if={path}", f"of={copy}", f"bs={size}")
                    execute("cmp", copy, self.local / str(shard))
                except CommandFailed as failure:
                    raise Failure(f"{path}: {failure}") from None
            return streamed_bytes(mount) - before
