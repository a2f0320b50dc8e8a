"""io_jobs.py LOAD ARGUMENT...: the loads of the tests in test/cluster/monitoring.

Those without a count run until SIGTERM.
"""

import mmap
import os
import random
import signal
import statistics
import sys
import time

MIB = 1 << 20


def forever():
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(0))
    print("running", flush=True)
    while True:
        yield


def direct_reader(path, size):
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECT)
    buffer = mmap.mmap(-1, size)
    return lambda offset: os.preadv(descriptor, [buffer], offset), os.fstat(descriptor).st_size


def stream(*paths):
    """Reads the files in turn with O_DIRECT, 1 MiB at a time."""
    readers = [direct_reader(path, MIB) for path in paths]
    for number, _ in enumerate(forever()):
        read, size = readers[number % len(readers)]
        read(number // len(readers) * MIB % size)


def epochs(*paths):
    """Reads the files from start to end through the caches."""
    buffer = bytearray(MIB)
    for number, _ in enumerate(forever()):
        with open(paths[number % len(paths)], "rb", buffering=0) as file:
            while file.readinto(buffer):
                pass


def tiny(path):
    read, size = direct_reader(path, 4096)
    for _ in forever():
        read(random.randrange(size // 4096) * 4096)


def storm(directory):
    for number, _ in enumerate(forever()):
        path = f"{directory}/{os.getpid()}-{number}"
        os.close(os.open(path, os.O_CREAT | os.O_WRONLY))
        os.unlink(path)


def operations(directory, count):
    """Every kind of request that a limit can hold back, with its result checked."""
    for number in range(int(count)):
        name = f"{directory}/{'n' * 100}{number}"
        data = random.randbytes(200_000)
        os.mkdir(name)
        with open(f"{name}/file", "wb") as file:
            file.write(data)
        os.rename(f"{name}/file", f"{name}/moved")
        os.link(f"{name}/moved", f"{name}/linked")
        os.symlink("linked", f"{name}/pointer")
        os.setxattr(f"{name}/moved", "user.key", b"a\0b")
        os.chmod(f"{name}/moved", 0o640)
        assert os.getxattr(f"{name}/linked", "user.key") == b"a\0b"
        assert os.stat(f"{name}/pointer").st_mode & 0o777 == 0o640
        assert sorted(os.listdir(name)) == ["linked", "moved", "pointer"]
        with open(os.open(f"{name}/pointer", os.O_RDONLY | os.O_DIRECT), "rb") as file:
            assert file.read() == data


def dirtied_bytes():
    with open("/proc/self/io") as counters:
        return next(int(line.split()[1]) for line in counters if line.startswith("write_bytes:"))


def through_mapping(path, size):
    """Prints how many bytes became dirty. A page counts twice if the kernel writes it back during its fault."""
    before = dirtied_bytes()
    with open(path, "w+b") as file:
        file.truncate(int(size))
        with mmap.mmap(file.fileno(), 0) as mapping:
            mapping.write(b"x" * int(size))
            mapping.flush()
    print(dirtied_bytes() - before)


def latency(kind, path, seconds):
    """Prints the mean time of 64 KiB reads, or of mkdir and rmdir, in microseconds. It pauses like a training step."""
    read = direct_reader(path, 65536)[0] if kind == "read" else None
    times, end = [], time.monotonic() + float(seconds)
    while time.monotonic() < end:
        start = time.perf_counter()
        if read:
            read(0)
        else:
            os.mkdir(path)
            os.rmdir(path)
        times.append(time.perf_counter() - start)
        time.sleep(0.005)
    print(round(statistics.fmean(times) * 1e6))


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
