"""Results that write-behind must not change. Usage: unnoticed_queues FUNCTION ARGUMENT..."""

import os
import signal
import sys
from pathlib import Path

from async_dirops import take_hold

MIB = 1 << 20


def replace_under_quota(home, user):
    """The quota has room for 4 MiB, but not for 5."""
    os.chdir(home)
    os.setuid(int(user))
    os.mkdir("old")
    for _ in range(5):
        shards = [Path("old", str(number)) for number in range(8)]
        for shard in shards:
            with shard.open("wb", buffering=0) as file:
                file.write(bytes(MIB // 2))
                os.fsync(file.fileno())
        with open("new", "wb") as file:
            for shard in shards:
                shard.unlink()
            file.write(bytes(4 * MIB))
            file.truncate(0)
    with open("emptied", "wb") as file:
        file.write(bytes(4 * MIB))
        file.truncate(0)  # This frees the quota although the file stays open.
        Path("new").write_bytes(bytes(4 * MIB))


def touch_after_write(top):
    os.mkdir(top)
    take_hold(Path(top))
    stamp = Path(top, "stamp")
    with open(f"{top}/output", "wb", buffering=0) as output:
        for _ in range(300):
            output.write(b"x")
            stamp.touch()
            assert stamp.stat().st_mtime_ns >= os.fstat(output.fileno()).st_mtime_ns


def list_after_stale_write(mine, theirs):
    for number in range(10):
        os.makedirs(f"{mine}/{number}")
        writer, cutter = (os.open(f"{top}/{number}/file", os.O_RDWR | os.O_CREAT) for top in (mine, theirs))
        os.ftruncate(cutter, 10)
        os.pwrite(writer, b"tail", 9000)
        os.close(cutter)
        for _ in range(20):  # The MDS learns of that close in the background.
            os.listdir(f"{mine}/{number}")
        assert (os.pread(writer, 10, 9000), os.fstat(writer).st_size) == (b"tail", 9004)
        os.close(writer)


def leave_buffered(path, ost):
    file = os.open(path, os.O_WRONLY)
    for _ in range(3):
        os.write(file, b"stored")
        os.fsync(file)
    os.kill(int(ost), signal.SIGSTOP)
    os.write(file, b"buffered")
    os.execv("/bin/true", ["true"])  # Its close must not wait for the OST.


globals()[sys.argv[1]](*sys.argv[2:])
