# Three mounts have one file open for writing. All read the same bytes after any writes, appends, truncations and snapshots,
# and a file that is emptied during appends gets no hole.
# shellcheck source=test/cluster/lib.sh
. "$ROOT/test/cluster/lib.sh"
seeded
start_cluster 3 "$WORK/a" "$WORK/b" "$WORK/c"
python3 - "$WORK" "$seed" "$(by_form 20 300)" "$tfs" <<'PYTHON'
import os, random, subprocess, sys, threading
from concurrent.futures import ThreadPoolExecutor

os.chdir(sys.argv[1])
rng, rounds, tfs = random.Random(int(sys.argv[2])), int(sys.argv[3]), sys.argv[4]
SIZE_MAX = 200_000


def check(name, steps):
    """Reads only at the end, because a read would show the client the truncations of the others."""
    os.mkdir(f"a/{name}")
    paths = {node: f"{node}/{name}/file" for node in "abc"}
    files = {node: os.open(path, os.O_RDWR | os.O_CREAT) for node, path in paths.items()}
    model = bytearray()
    for number, (node, kind, size) in enumerate(steps):
        data = bytes([number + 1]) * 100
        if kind in ("write", "truncate", "allocate"):
            model = model.ljust(size, b"\0")
        if kind == "write":
            os.pwrite(files[node], data, size)
            model[size : size + len(data)] = data
        elif kind == "append":
            with open(paths[node], "ab") as file:
                file.write(data)
            model += data
        elif kind == "truncate":
            os.ftruncate(files[node], size)
            del model[size:]
        elif kind == "allocate" and size:
            os.posix_fallocate(files[node], 0, size)
        elif kind == "touch":
            os.utime(files[node])
        elif kind == "sync":
            os.fsync(files[node])
        elif kind == "snapshot":
            subprocess.run([tfs, "snapshot", "create", f"{node}/{name}", f"s{number}"], check=True, stdout=subprocess.DEVNULL)
            assert read(f"{node}/{name}/.snapshots/s{number}/file") == model, steps
    for node, fd in files.items():
        assert os.fstat(fd).st_size == len(model), (node, steps)
        assert os.pread(fd, 2 * SIZE_MAX, 0) == model, (node, steps)
    for fd in files.values():
        os.close(fd)
    assert read(paths["a"]) == model, steps


def read(path):
    with open(path, "rb") as file:
        return file.read()


def random_step():
    kind = rng.choice(["write"] * 5 + ["truncate"] * 3 + ["append", "allocate", "touch", "sync", "snapshot"])
    return rng.choice("abc"), kind, rng.choice([0, rng.randrange(SIZE_MAX), rng.randrange(SIZE_MAX)])


def append_until(done, path):
    with open(path, "ab", buffering=0) as log:
        while not done.is_set():
            log.write(b"line\n")


def rotate_log(name, appenders):
    os.mknod(f"c/{name}")
    done = threading.Event()
    with ThreadPoolExecutor() as pool:
        running = [pool.submit(append_until, done, f"{node}/{name}") for node in appenders]
        try:
            for _ in range(rounds):
                # The first append has returned once the second one shows.
                while os.stat(f"c/{name}").st_size < 10 and not any(each.done() for each in running):
                    pass
                with open(f"c/{name}", "rb", buffering=0) as log:
                    assert log.read(5) == b"line\n", "an append went to the old end of the file"
                os.truncate(f"c/{name}", 0)
        finally:
            done.set()
            for each in running:
                each.result()


check("idle", [("b", "write", 90_000), ("c", "truncate", 0), ("a", "write", 0)])
check("busy", [("b", "write", 90_000), ("c", "truncate", 0), ("c", "write", 0), ("a", "append", 0)])
for number in range(rounds):
    check(f"random{number}", [random_step() for _ in range(rng.randrange(3, 9))])
rotate_log("log1", "a")
rotate_log("log3", "abc")
PYTHON
