"""Shared mappings on one mount and on two: mappings.py MOUNT OTHER_MOUNT SECONDS SEED [CHECK...]

SECONDS is the length of each race. A check that hangs is ended by the test runner.
"""

import contextlib
import errno
import mmap
import multiprocessing
import os
import random
import sqlite3
import sys
import time

import lmdb
import numpy

from pinned_pages import pin_range
from time_limits import HANG_SECONDS
from tree_view import Mapping

PAGE = mmap.PAGESIZE
MIB = 1 << 20
ONE, OTHER, SECONDS, SEED = sys.argv[1], sys.argv[2], float(sys.argv[3]), int(sys.argv[4])


def make(path, data):
    with open(path, "wb") as file:
        file.write(data)


def content(path):
    with open(path, "rb") as file:
        return file.read()


def together(*calls):
    """Runs each (function, arguments...) in a process of its own. Each gets a barrier as its first argument."""
    barrier = multiprocessing.Barrier(len(calls))
    processes = [multiprocessing.Process(target=call[0], args=(barrier, *call[1:])) for call in calls]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
    assert [process.exitcode for process in processes] == [0] * len(calls), [each.exitcode for each in processes]


def until_time_is_up():
    end = time.monotonic() + SECONDS
    number = 0
    while number == 0 or time.monotonic() < end:
        yield number
        number += 1


def nodes_fill_their_own_pages():
    pages = 64

    def rank(barrier, path, number):
        with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as memory:
            for value in 1, 2, 3:
                barrier.wait()
                for page in range(number, pages, 2):
                    memory[page * PAGE : (page + 1) * PAGE] = bytes([value * 10 + number]) * PAGE
                barrier.wait()
                memory.flush()
                barrier.wait()
                assert memory[:] == (bytes([value * 10]) * PAGE + bytes([value * 10 + 1]) * PAGE) * (pages // 2)

    make(f"{ONE}/halves", bytes(pages * PAGE))
    together((rank, f"{ONE}/halves", 0), (rank, f"{OTHER}/halves", 1))


def stores_do_not_undo_writes():
    slots = 100

    def store(barrier, path, done):
        with open(path, "r+b") as file, mmap.mmap(file.fileno(), PAGE) as memory:
            barrier.wait()
            memory[0] = 1  # The writer may have finished already.
            while not done.value:
                memory[0] = 1
            # A store to bytes that a write has covered must count as well.
            memory[1] = ord("s")
            memory.flush()

    def write(barrier, path, flags, done):
        descriptor = os.open(path, flags)
        barrier.wait()
        for slot in range(1, slots + 1):
            assert os.pwrite(descriptor, b"w", slot) == 1
        done.value = 1

    for flags in os.O_RDWR, os.O_WRONLY, os.O_WRONLY | os.O_SYNC:
        for number in until_time_is_up():
            name, done = f"page-{flags}-{number}", multiprocessing.RawValue("b")
            make(f"{ONE}/{name}", bytes(PAGE))
            together((store, f"{ONE}/{name}", done), (write, f"{ONE}/{name}", flags, done))
            for mount in ONE, OTHER:
                found = content(f"{mount}/{name}")[: slots + 1]
                assert found == b"\1s" + b"w" * (slots - 1), (flags, mount, found)


def mappings_follow_growth():
    """The writer neither syncs nor closes, and the reader never calls stat."""
    ways = {
        "write": lambda writer, size: os.pwrite(writer, b"\0", size - 1),
        "truncate": os.ftruncate,
        "fallocate": lambda writer, size: os.posix_fallocate(writer, 0, size),
    }
    for way, grow in ways.items():
        for first in "reader", "writer":
            name = f"grown-{way}-{first}"
            make(f"{ONE}/{name}", b"old")
            if first == "writer":
                writer = os.open(f"{ONE}/{name}", os.O_WRONLY)
            mapping = Mapping(os.open(f"{OTHER}/{name}", os.O_RDONLY), writable=False)
            if first == "reader":
                writer = os.open(f"{ONE}/{name}", os.O_WRONLY)
            for size in 3 * PAGE + 1, 5 * PAGE, 5 * PAGE + 9, 40 * PAGE + 1:
                grow(writer, size)
                assert mapping.load(size - 1, 1) == b"\0", (name, size)
                os.pwrite(writer, b"n", size - 1)
                assert mapping.load(size - 1, 1) == b"n", (name, size)
                assert mapping.load(0, 3) == b"old"
            mapping.close()
            os.close(writer)


def mappings_follow_regrowth():
    """The writer last saw a larger size than its write reaches."""
    make(f"{ONE}/regrown", b"o" * 8 * PAGE)
    writer = os.open(f"{ONE}/regrown", os.O_WRONLY)
    reader = os.open(f"{OTHER}/regrown", os.O_RDONLY)
    mapping = Mapping(reader, writable=False)
    os.pwrite(writer, b"w", 8 * PAGE)
    os.truncate(f"{OTHER}/regrown", 1)
    os.pwrite(writer, b"n", 3 * PAGE)
    assert mapping.load(3 * PAGE, 1) == b"n"
    mapping.close()
    os.close(writer)


def fetched_bytes():
    words = os.getxattr(ONE, "system.trainfs.stats").decode().split()
    return int(words[words.index("bytes.read") + 1])


def mapping_again_fetches_nothing():
    def touch(descriptor):
        with mmap.mmap(descriptor, 0, prot=mmap.PROT_READ) as memory:
            assert memory[::PAGE] == b"x" * (4 * MIB // PAGE)

    def open_cached(path, flags):
        """The other node's close reaches the MDS in the background. Until then descriptors bypass the page cache."""
        deadline = time.monotonic() + HANG_SECONDS
        while True:
            descriptor = os.open(path, flags)
            touch(descriptor)
            before = fetched_bytes()
            touch(descriptor)
            if fetched_bytes() == before:
                return descriptor
            os.close(descriptor)
            assert time.monotonic() < deadline, "each mapping fetches the file again"

    for first in os.O_RDONLY, os.O_RDWR:
        make(f"{OTHER}/again{first}", b"x" * 4 * MIB)
        path, cold = f"{ONE}/again{first}", fetched_bytes()
        kept = open_cached(path, first)
        pin_range(kept, 4 * MIB)
        warm = fetched_bytes()
        assert warm != cold
        touch(kept)
        for flags in os.O_RDWR, os.O_RDONLY:
            descriptor = os.open(path, flags)
            touch(descriptor)
            os.close(descriptor)
        os.close(kept)
        together((lambda _, path=path: touch(os.open(path, os.O_RDWR)),))
        assert fetched_bytes() == warm, first


def libraries_work():
    path, shape = f"{ONE}/array", (300, 100)
    array = numpy.memmap(path, dtype="int32", mode="w+", shape=shape)
    array[:] = 7
    array.flush()
    array = numpy.memmap(path, dtype="int32", mode="r+", shape=shape)
    array[150:] = 8
    array.flush()
    private = numpy.memmap(path, dtype="int32", mode="c", shape=shape)
    private[:] = 9
    for mount in ONE, OTHER:
        assert numpy.memmap(f"{mount}/array", dtype="int32", mode="r", shape=shape).sum() == 15 * 150 * 100

    for writemap in False, True:
        with lmdb.open(f"{ONE}/lmdb{writemap}", map_size=4 * MIB, writemap=writemap) as store:
            for key in range(20):
                with store.begin(write=True) as transaction:
                    transaction.put(b"%d" % key, b"v" * 5000)
        with lmdb.open(f"{OTHER}/lmdb{writemap}", readonly=True) as store, store.begin() as transaction:
            assert [value for _, value in transaction.cursor()] == [b"v" * 5000] * 20

    def insert(barrier):
        with contextlib.closing(sqlite3.connect(f"{ONE}/db", timeout=300)) as database:
            barrier.wait()
            for number in range(20):
                with database:
                    database.execute("insert into t values (?)", (number,))

    with contextlib.closing(sqlite3.connect(f"{ONE}/db")) as database:
        assert database.execute("pragma journal_mode=wal").fetchone() == ("wal",)
        database.execute("create table t (n)")
    together((insert,), (insert,))
    with contextlib.closing(sqlite3.connect(f"{OTHER}/db")) as database:
        assert database.execute("pragma integrity_check").fetchone() == ("ok",)
        assert database.execute("select count(*) from t").fetchone() == (40,)


def unwise_use_ends():
    """Both nodes do everything to the same pages at once. Afterwards they agree on the content."""

    def act(barrier, path, seed):
        choose = random.Random(seed)
        barrier.wait()
        mapping = Mapping(os.open(path, os.O_RDWR), writable=True)
        steps = [
            lambda at: mapping.store(at, b"s" * choose.choice((1, 3 * PAGE)), sync=False),
            lambda at: mapping.store(at, b"m", sync=True),
            lambda at: mapping.load(at, 2 * PAGE),
            lambda at: os.pwrite(mapping.fd, b"w" * choose.choice((1, PAGE, PAGE + 100)), at),
            lambda at: os.pread(mapping.fd, PAGE, at),
            lambda at: os.ftruncate(mapping.fd, at + 4 * PAGE),
            lambda at: os.close(os.open(path, os.O_WRONLY)),
        ]
        for _ in until_time_is_up():
            try:
                choose.choice(steps)(choose.randrange(8 * PAGE))
            except OSError as error:
                if error.errno != errno.EFAULT:  # beyond the end of the file
                    raise
        os.fsync(mapping.fd)
        mapping.close()

    make(f"{ONE}/unwise", bytes(8 * PAGE))
    together(*((act, f"{mount}/unwise", SEED + number) for number, mount in enumerate((ONE, OTHER) * 2)))
    assert content(f"{ONE}/unwise") == content(f"{OTHER}/unwise")


CHECKS = [
    nodes_fill_their_own_pages,
    stores_do_not_undo_writes,
    mappings_follow_growth,
    mappings_follow_regrowth,
    mapping_again_fetches_nothing,
    libraries_work,
    unwise_use_ends,
]
for check in CHECKS:
    if check.__name__ in sys.argv[5:] or not sys.argv[5:]:
        begun = time.monotonic()
        check()
        print(f"{check.__name__}: {time.monotonic() - begun:.1f} s", flush=True)
