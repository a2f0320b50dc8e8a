"""Cases for the parameter write-behind. Usage: write_behind CASE ARGUMENT..."""

import contextlib
import errno
import os
import signal
import subprocess
import sys
import threading

from restarts import TFS, Restarter, await_caching, counter, number, until

MIB = 1 << 20


def begin(path, flags=0):
    """Returns a file that has b"old" on its OSTs. The client has a space grant for it."""
    file = os.open(path, os.O_RDWR | os.O_CREAT | flags, 0o666)
    os.write(file, b"old")
    os.fsync(file)
    return file


@contextlib.contextmanager
def stopped(pids):
    pids = [int(pid) for pid in pids.split()]

    def stands_still(pid):
        for task in os.listdir(f"/proc/{pid}/task"):
            with contextlib.suppress(FileNotFoundError), open(f"/proc/{pid}/task/{task}/stat") as stat:
                if stat.read().rpartition(")")[2].split()[0] in "RS":
                    return False
        return True

    for pid in pids:
        os.kill(pid, signal.SIGSTOP)
    try:
        until(lambda: all(map(stands_still, pids)), "the processes have stopped")
        yield
    finally:
        for pid in pids:
            os.kill(pid, signal.SIGCONT)


def read(path):
    with open(path, "rb") as file:
        return file.read()


def error_of(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        return error.errno
    return 0


def write_unsent(file):
    """Writes what needs several requests in a fixed order. Returns the contents of the file."""
    expected = bytearray(b"old")
    for offset, size in (3, 100), (50, 70_000), (0, 10), (200_000, 8192), (60, 9), (70_050, 130_000):
        data = os.urandom(size)
        assert os.pwrite(file, data, offset) == size
        expected.extend(bytes(max(0, offset + size - len(expected))))
        expected[offset : offset + size] = data
    return bytes(expected)


def requests(a, b):
    """A write leaves at once if the file has no other buffer. So writes merge only while they outrun the OSTs."""
    data = os.urandom(8192)

    def writes_merge():
        file = begin(f"{a}/stream")
        before = counter(a, "ost.requests")
        for _ in range(512):
            os.write(file, data)
        os.close(file)
        count = counter(a, "ost.requests") - before
        print(f"{count} requests for 512 writes")
        assert read(f"{b}/stream") == b"old" + data * 512
        os.unlink(f"{a}/stream")
        return count < 256

    until(writes_merge, "small writes become fewer requests")


def visible(a, b):
    for index, sees in enumerate(
        [
            lambda path: os.stat(path).st_size == 9,
            lambda path: read(path) == b"oldnewest",
            lambda path: os.write(os.open(path, os.O_WRONLY | os.O_APPEND), b"!") and read(path) == b"oldnewest!",
            lambda path: os.truncate(path, 4) is None and read(path) == b"oldn",
        ]
    ):
        file = begin(f"{a}/seen{index}", os.O_APPEND)
        os.write(file, b"new")
        os.write(file, b"est")
        assert sees(f"{b}/seen{index}"), f"view {index} is wrong"
        os.close(file)


def crash_with_large_writes(a, b, osts, restarter):
    """The client keeps the buffers in which these arrive. They start neither at a page nor at a MiB."""
    file = begin(f"{a}/large")
    data = os.urandom(3 * MIB + 1000)
    # Each FUSE thread receives into a write buffer after its first such write.
    for _ in range(20):
        for _ in range(6):
            assert os.pwrite(file, bytes(len(data)), 3) == len(data)
        os.fsync(file)
        writer = threading.Thread(target=os.pwrite, args=(file, data, 3))
        with stopped(osts):
            writer.start()
            writer.join(2)  # It waits for the OSTs if too little of the space grant is left.
            if not writer.is_alive():
                restarter.crash(a)
                break
        writer.join()
    else:
        sys.exit("the large write was not buffered")
    assert read(f"{b}/large") == b"old" + data
    os.fsync(file)
    os.close(file)
    await_caching(a)


def crash(a, b, osts):
    restarter = Restarter()
    file = begin(f"{a}/crashed")
    with stopped(osts):
        expected = write_unsent(file)
        restarter.crash(a)
        restarter.crash(a)
    assert read(f"{b}/crashed") == expected
    os.fsync(file)
    os.close(file)
    await_caching(a)
    crash_with_large_writes(a, b, osts, restarter)
    file = begin(f"{a}/restarted")
    with stopped(osts):
        expected = write_unsent(file)
    restarter.restart(a)
    os.close(file)
    assert read(f"{b}/restarted") == expected


def rename(a, b, osts):
    for directory in "checkpoint.tmp/rank0", "unrelated":
        os.makedirs(f"{a}/{directory}")
    file = begin(f"{a}/checkpoint.tmp/rank0/shard")
    publish = threading.Thread(target=os.rename, args=(f"{a}/checkpoint.tmp", f"{a}/checkpoint"))
    with stopped(osts):
        expected = write_unsent(file)
        os.rename(f"{a}/unrelated", f"{a}/renamed")
        publish.start()
        publish.join(0.5)
        assert publish.is_alive(), "the rename has overtaken the data"
    publish.join()
    assert read(f"{b}/checkpoint/rank0/shard") == expected
    os.close(file)


def ends(a, b, osts, how):
    """A writer with unsent data ends while the OSTs are stopped. It is killed, or exits by itself."""
    path = f"{a}/{how}"
    file = begin(path)
    with stopped(osts):
        if (child := os.fork()) == 0:
            os.write(file, b"new")
            if how == "killed":
                os.kill(os.getpid(), signal.SIGKILL)
            os._exit(0)
        until(lambda: os.waitpid(child, os.WNOHANG)[0] == child, "the writer has ended")
    assert read(f"{b}/{how}") == b"oldnew"
    os.close(file)


def disturbed(a, b):
    """Snapshots, migrations and changes of the parameter under a writer."""
    os.mkdir(f"{a}/tree")
    block, blocks, done = os.urandom(5000), [0], threading.Event()
    file = begin(f"{a}/tree/log")

    def write():
        while not done.wait(0.001):
            os.write(file, block)
            blocks[0] += 1

    writer = threading.Thread(target=write)
    writer.start()
    try:
        for index in range(4):
            subprocess.run([TFS, "set_param", f"write-behind={index % 2}", b], check=True)
            least = blocks[0]
            subprocess.run([TFS, "snapshot", "create", "--per-file", f"{b}/tree", f"s{index}"], check=True)
            found = read(f"{b}/tree/.snapshots/s{index}/log")
            assert len(found) >= 3 + least * len(block) and (b"old" + block * (blocks[0] + 1)).startswith(found)
            subprocess.run([TFS, "migrate", "-q", "-c", "1", f"{b}/tree/log"], check=True)
            assert writer.is_alive()
    finally:
        done.set()
        writer.join()
    os.close(file)
    assert read(f"{b}/tree/log") == b"old" + block * blocks[0]


def evicted(a, b, osts):
    """The client dies with unsent data, and its successor runs only after the eviction."""
    file = begin(f"{a}/evicted")
    client, crashes = number(a, "client_pid"), number(a, "crashes")
    with stopped(str(number(a, "supervisor_pid"))):
        with stopped(osts):
            os.write(file, b"sent")
            os.write(file, b"unsent")
            os.kill(client, signal.SIGKILL)
        with open(f"{b}/evicted", "r+b") as other:
            other.read()
            other.seek(0)
            other.write(b"of the other client")
    until(lambda: number(a, "crashes") > crashes, "there is a successor")
    assert error_of(os.fsync, file) == errno.EIO
    assert read(f"{b}/evicted") == b"of the other client"


def fill(expected_error, *mounts):
    """One writer per mount writes until it fails. All that was acknowledged must be stored."""
    block, outcomes = os.urandom(100_000), {}

    def write(path):
        file, size = os.open(path, os.O_WRONLY | os.O_CREAT), 0
        try:
            while True:
                size += os.write(file, block)
        except OSError as error:
            outcomes[path] = (error.errno, error_of(os.fsync, file), error_of(os.close, file), size)

    paths = [f"{mount}/fill{index}" for index, mount in enumerate(mounts)]
    writers = [threading.Thread(target=write, args=(path,)) for path in paths]
    for writer in writers:
        writer.start()
    for writer in writers:
        writer.join()
    for path in paths:
        *errors, size = outcomes[path]
        assert errors == [getattr(errno, expected_error), 0, 0], outcomes
        assert read(path)[:size] == block * (size // len(block))
        os.unlink(path)


def write_to_full_ost(ost, paths, before_write=lambda: None):
    """Returns files with a buffered write whose space another program has taken. A grant can expire while it does."""
    room = os.statvfs(ost)
    first_bytes = room.f_bavail * room.f_frsize - 96 * MIB
    with open(f"{ost}/filler", "wb") as filler:
        os.posix_fallocate(filler.fileno(), 0, first_bytes)
    for _ in range(10):
        files = [begin(path) for path in paths]
        with open(f"{ost}/filler", "ab", buffering=0) as filler:
            while error_of(filler.write, bytes(MIB)) == 0:
                pass
        before_write()
        with contextlib.suppress(OSError):
            if all(os.write(file, bytes(8192)) == 8192 for file in files):
                return files
        for file, path in zip(files, paths, strict=True):
            error_of(os.close, file)
            os.unlink(path)
        os.truncate(f"{ost}/filler", first_bytes)
        until(lambda: error_of(begin, f"{paths[0]}.probe") == 0, "the OST takes writes again")
    sys.exit("the writes were not buffered")


def refused(a, ost):
    synced, closed = write_to_full_ost(ost, [f"{a}/synced", f"{a}/closed"])
    assert error_of(os.fsync, synced) == errno.ENOSPC
    assert error_of(os.close, closed) == errno.ENOSPC
    os.unlink(f"{ost}/filler")
    until(lambda: error_of(begin, f"{a}/again") == 0, "the OST takes writes again")


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
