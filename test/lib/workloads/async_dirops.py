"""Workloads of the cluster tests of async_dirops: python3 -m async_dirops FUNCTION ARGUMENT..."""

import errno
import os
import random
import signal
import sys
import threading
import time
from pathlib import Path

from time_limits import HANG_SECONDS

QUEUED = 10  # fewer than a hold has left of its inode numbers


def requests(directory, kind):
    """How many requests of that kind the mount has sent to the MDS."""
    for line in os.getxattr(directory, "system.trainfs.stats").decode().splitlines():
        fields = line.split()
        if fields[1] == f"mds.{kind}":
            return int(fields[2])
    return 0


def take_hold(directory):
    """Creates and removes a file until the create is local."""
    deadline = time.monotonic() + HANG_SECONDS
    while time.monotonic() < deadline:
        before = requests(directory, "create")
        Path(directory, "probe").write_bytes(b"probe")
        local = requests(directory, "create") == before
        Path(directory, "probe").unlink()
        if local:
            return
    sys.exit(f"no hold of {directory}")


def wait_until_cached(directory):
    """Waits until a walk to the directory needs no MDS. Contention for an ancestor ends only while the MDS runs."""
    deadline = time.monotonic() + HANG_SECONDS
    while time.monotonic() < deadline:
        before = requests(directory, "lookup"), requests(directory, "getattr")
        os.stat(directory)
        if (requests(directory, "lookup"), requests(directory, "getattr")) == before:
            return
        time.sleep(0.05)
    sys.exit(f"the path of {directory} is not cached")


def status(path):
    found = os.stat(path)
    return (
        found.st_ino,
        found.st_mode,
        found.st_uid,
        found.st_gid,
        found.st_nlink,
        found.st_size,
        found.st_mtime_ns,
        found.st_ctime_ns,
    )


def coherence(a, b, rounds):
    """Each way of looking from mount b finds what mount a has just done locally."""

    def listing(_here, there):
        assert sorted(os.listdir(there)) == ["new"]

    def attributes(here, there):
        assert status(there) == status(here)

    def lookup(here, there):
        assert status(there / "new") == status(here / "new")
        assert (there / "new").read_bytes() == b"new"

    def create(_here, there):
        (there / "old").open("x").close()

    def rmdir(here, there):
        (here / "new").unlink()
        there.rmdir()

    def own_rmdir(here, there):
        (here / "new").unlink()
        here.rmdir()
        assert not there.exists()

    def own_rename(here, there):
        (here / "new").rename(here.parent / f"{here.name}.moved")
        assert (there.parent / f"{here.name}.moved").read_bytes() == b"new"

    def open_handle(_here, _there):
        assert os.fstat(old.fileno()).st_nlink == 0
        assert old.read() == b"old"

    def recall(here, there):
        (there / "new").write_bytes(b"newer")
        assert (here / "new").read_bytes() == b"newer"
        (there / "new").unlink()
        assert not (here / "new").exists()

    looks = listing, attributes, lookup, create, rmdir, own_rmdir, own_rename, open_handle, recall
    for number in range(int(rounds)):
        for look in looks:
            here, there = (Path(mount, f"{look.__name__}{number}") for mount in (a, b))
            here.mkdir()
            os.chown(here, 0, 4321)
            here.chmod(0o2775)
            (here / "old").write_bytes(b"old")
            with (there / "old").open("rb") as old:
                take_hold(here)
                (here / "old").stat()
                (here / "old").unlink()
                (here / "new").write_bytes(b"new")
                look(here, there)


def crosswise(a, b, rounds):
    """Both mounts hold a directory, and look into the other's at the same moment."""
    ready = threading.Barrier(2, timeout=120)
    seen = []

    def work(mount, own, other):
        for number in range(int(rounds)):
            Path(mount, own, str(number)).mkdir()
            take_hold(Path(mount, own, str(number)))
            Path(mount, own, str(number), "file").touch()
            ready.wait()
            seen.append(os.listdir(Path(mount, other, str(number))))
            ready.wait()

    Path(a, "left").mkdir()
    Path(b, "right").mkdir()
    threads = [threading.Thread(target=work, args=each) for each in ((a, "left", "right"), (b, "right", "left"))]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert seen == [["file"]] * 2 * int(rounds), seen


def random_step(chance, directory, model):
    """One operation on a directory, and the same on `model`, which maps its names to their contents."""
    name, other = (str(chance.randrange(12)) for _ in range(2))
    path, data = directory / name, chance.randbytes(chance.choice((0, 10, 70_000)))
    assert path.exists() == (name in model), path
    if name not in model:
        path.write_bytes(data)
        model[name] = data
        return
    step = chance.choice(["unlink"] * 12 + ["read", "append", "truncate", "rename", "link", "list", "unlink open"])
    if step == "unlink":
        path.unlink()
        del model[name]
    elif step == "read":
        assert path.read_bytes() == model[name], path
    elif step == "append":
        with path.open("ab") as file:
            file.write(data)
        model[name] += data
    elif step == "truncate":
        os.truncate(path, len(model[name]) // 2)
        model[name] = model[name][: len(model[name]) // 2]
    elif step == "rename":
        path.rename(directory / other)
        model[other] = model.pop(name)
    elif step == "link":
        os.link(path, directory / "link")
        path.unlink()
        (directory / "link").rename(path)
    elif step == "list":
        assert set(os.listdir(directory)) == set(model), directory
    else:
        with path.open("rb") as file:
            path.unlink()
            assert file.read() == model.pop(name), path


def wait_until_equal(one, other):
    deadline = time.monotonic() + HANG_SECONDS
    while status(one) != status(other):
        assert time.monotonic() < deadline, (one, status(one), status(other))
        time.sleep(0.01)


def bursts(a, b, seconds, seed, crashes=0):
    """Long runs of random operations on one mount, each followed by a look from the other.

    Tests that alternate between the mounts at every step hardly ever get a hold.
    A crash of the MDS can lose the release of a written file. The MDS then recovers that file, which changes
    its times, and recalls it in the background.
    """
    crashes = int(crashes)
    chance = random.Random(seed)
    models = {f"burst{number}": {} for number in range(16)}
    for name in models:
        Path(a, name).mkdir()
    deadline = time.monotonic() + float(seconds)
    while time.monotonic() < deadline:
        name, model = chance.choice(list(models.items()))
        here, there = (Path(mount, name) for mount in chance.sample((a, b), 2))
        for _ in range(chance.randrange(10, 150)):
            random_step(chance, here, model)
        seen = {file: status(here / file) for file in [".", *model]}
        for file in chance.sample(list(seen), len(seen)):
            found = status(there / file)
            if crashes and file != "." and found[:-2] == seen[file][:-2] and found[-1] != seen[file][-1]:
                crashes -= 1
                wait_until_equal(here / file, there / file)
                continue
            assert found == seen[file], (there / file, found, seen[file])
        assert {file.name: file.read_bytes() for file in there.iterdir()} == model, there


def sync(path):
    descriptor = os.open(path, os.O_RDONLY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def queue_changes(mds, *directories):
    """Leaves the MDS stopped, and creates and unlinks in each directory that it does not have.

    Then waits for a line on stdin, and prints the result of an fsync of the first directory.
    """
    directories = [Path(each) for each in directories]

    def change():
        for directory in directories:
            (directory / "unlinked").unlink()
            for number in range(QUEUED):
                (directory / f"queued{number}").write_bytes(b"queued")

    for directory in directories:
        directory.mkdir()
        wait_until_cached(directory)
    descriptor = os.open(directories[0], os.O_RDONLY)
    # On a busy machine a hold can end before the MDS stands still.
    for _ in range(10):
        for directory in directories:
            take_hold(directory)
            for name in "unlinked", "synced":
                (directory / name).write_bytes(b"synced")
            sync(directory / "synced")
            (directory / "empty").touch()
            sync(directory)
        os.kill(int(mds), signal.SIGSTOP)
        thread = threading.Thread(target=change)
        thread.start()
        thread.join(3)
        if not thread.is_alive():
            break
        os.kill(int(mds), signal.SIGCONT)
        thread.join()
        for directory in directories:
            for file in directory.iterdir():
                file.unlink()
    else:
        sys.exit("the changes waited for the MDS")
    print("queued", flush=True)
    sys.stdin.readline()
    try:
        os.fsync(descriptor)
        print("synced")
    except OSError as error:
        print(errno.errorcode[error.errno])


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
