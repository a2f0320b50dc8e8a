"""See shared_buffers_survive_faults.sh."""

import contextlib
import fcntl
import glob
import mmap
import os
import signal
import struct
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from raw_buffer import READ, WRITE, RawBuffer
from restarts import Restarter, counter, number, until
from shared_buffers import MIB, CBuffer, error_of, moved, start_child, status_of
from time_limits import HANG_SECONDS
from trainfs import SharedBuffer

case, mount, oss = sys.argv[1], sys.argv[2], int(sys.argv[3])
restarter, pool = Restarter(), ThreadPoolExecutor(4)
SIZE, PIECES_IN_FLIGHT = 20 * MIB, 16
DATA, POISON = os.urandom(SIZE), b"\xa5" * SIZE
RANGES = [(at, SIZE // 40, at) for at in range(0, SIZE, SIZE // 40)]  # more than the client's record of a request holds
Path(f"{mount}/file").write_bytes(DATA)
file = os.open(f"{mount}/file", os.O_RDWR)
os.fsync(file)


def has_stopped(pid):
    try:
        return all("\nState:\tT" in each.read_text() for each in Path(f"/proc/{pid}").glob("task/*/status"))
    except (FileNotFoundError, ProcessLookupError):  # A thread has just ended.
        return False


@contextlib.contextmanager
def stopped(pid):
    os.kill(pid, signal.SIGSTOP)
    try:
        until(lambda: has_stopped(pid), "it stops")
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGCONT)


def sent(start, requests=1):
    """Returns what `start` does, once the client has sent so many of its requests."""
    before = counter(mount, "ost.requests")
    started = start()
    until(lambda: counter(mount, "ost.requests") >= before + requests, "the client has sent its requests")
    return started


def registered_buffers():
    buffers = SharedBuffer(SIZE), CBuffer(SIZE)
    for buffer in buffers:
        buffer.read(file, [(0, 1, 0)])
    return buffers


def start_reads(buffers):
    """The OSS is stopped, so each batch has all its pieces in flight and sends no more."""
    return [sent(lambda: pool.submit(buffer.read, file, RANGES), PIECES_IN_FLIGHT) for buffer in buffers]  # noqa: B023


def check_reads(buffers, reads):
    for buffer, read in zip(buffers, reads, strict=True):
        assert sum(read.result(HANG_SECONDS)) == SIZE and buffer.memory == DATA
    assert moved(mount) == 2 * SIZE, "the calls were not repeated through the new client"


def killed():
    """The parent shares the buffer, and reuses it as soon as the child has died."""
    buffer = RawBuffer(SIZE)
    assert buffer.register(file) is None

    def work(command):
        while True:
            assert sum(buffer.batch(command, file, RANGES)) == SIZE

    for command in READ, WRITE:
        for delay in None, 0, 0.003, 0.01:
            buffer.memory[:] = DATA
            with stopped(oss) if delay is None else contextlib.nullcontext():
                child = sent(lambda: start_child(lambda: work(command)))  # noqa: B023
                time.sleep(delay or 0)
                os.kill(child, signal.SIGKILL)
                assert status_of(child) == -signal.SIGKILL
                buffer.memory[:] = POISON
            os.posix_fadvise(file, 0, 0, os.POSIX_FADV_DONTNEED)
            assert os.pread(file, SIZE, 0) == DATA and buffer.memory[:] == POISON
    buffer.close()
    until(lambda: counter(mount, "shared_buffers.bytes") == 0, "the client has let go")


def restart():
    buffers = registered_buffers()
    with stopped(oss):
        reads = start_reads(buffers)
        restarter.restart(mount)
    check_reads(buffers, reads)
    writes = [pool.submit(lambda each=each: [each.write(file, RANGES) for _ in range(3)]) for each in buffers]
    restarter.restart(mount)
    for write in writes:
        write.result(HANG_SECONDS)
    assert os.pread(file, SIZE, 0) == DATA


def crash():
    """The test takes over the lock of the client, as a thread of it would that is still in a receive."""
    buffers = registered_buffers()
    descriptors = glob.glob(f"/proc/{number(mount, 'client_pid')}/fd/*")
    records = os.open(next(each for each in descriptors if "trainfs-records" in os.path.realpath(each)), os.O_RDWR)
    probe = fcntl.fcntl(records, fcntl.F_OFD_GETLK, struct.pack("hhqqi4x", fcntl.F_WRLCK, 0, 0, 0, 0))
    assert struct.unpack("hhqqi4x", probe)[:4] == (fcntl.F_RDLCK, 0, 0, 1)
    fcntl.fcntl(records, fcntl.F_OFD_SETLK, struct.pack("hhqqi4x", fcntl.F_RDLCK, 0, 0, 1, 0))
    with stopped(oss):
        reads = start_reads(buffers)
        restarter.crash(mount)
    assert os.pread(file, SIZE, 0) == DATA
    time.sleep(0.3)
    assert not any(read.done() for read in reads) and moved(mount) == 0
    os.close(records)
    check_reads(buffers, reads)

    buffers[0].memory[:] = POISON
    with stopped(oss):
        write = sent(lambda: pool.submit(buffers[0].write, file, RANGES))
        restarter.crash(mount)
    assert sum(write.result(HANG_SECONDS)) == SIZE
    os.fsync(file)
    assert os.pread(file, SIZE, 0) == POISON


def abort():
    buffers, client = registered_buffers(), number(mount, "client_pid")
    control = Path(f"connections/{os.minor(os.fstat(file).st_dev)}/abort")
    with stopped(oss):
        reads = start_reads(buffers)
        with stopped(client):
            control.write_text("1")
            time.sleep(0.3)
            assert not any(read.done() for read in reads), "the client still has the memory"
    assert [error_of(read.result, HANG_SECONDS) for read in reads] == ["ENOTCONN"] * 2


def timeout():
    buffers = registered_buffers()
    with stopped(oss):
        for buffer, read in zip(buffers, start_reads(buffers), strict=True):
            assert error_of(read.result, HANG_SECONDS) == "EIO"
            buffer.memory[:] = POISON
    until(lambda: error_of(os.pread, file, SIZE, 0) is None, "the OST is back")
    assert all(buffer.memory == POISON for buffer in buffers)


def truncated():
    """The client learns of an earlier truncation while its write is in flight. A mapping must see that write."""
    buffer, scratch = SharedBuffer(MIB), os.memfd_create("scratch")
    buffer.memory[:] = DATA[:MIB]
    writer = os.open("other/file", os.O_WRONLY)  # It keeps this mount from getting the delegation.
    with mmap.mmap(file, SIZE, prot=mmap.PROT_READ) as mapped, memoryview(mapped) as memory:
        for _ in range(3):
            os.pwrite(file, b"x", 0)
            os.ftruncate(writer, 4096)
            with stopped(oss):
                write = sent(lambda: pool.submit(buffer.write, file, [(0, MIB, 0)]))
                os.setxattr(file, "user.a", b"1")  # Its reply has the attributes.
            assert write.result(HANG_SECONDS) == [MIB]
            os.pwrite(scratch, memory[MIB - 100 : MIB], 0)  # EFAULT instead of SIGBUS
            assert os.pread(scratch, 100, 0) == DATA[MIB - 100 : MIB]


globals()[case]()
