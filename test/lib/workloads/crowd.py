"""crowd.py SCENARIO DIRECTORY MOUNT...: one process per mount does the same in DIRECTORY, all at the same moment."""

import multiprocessing
import os
import sys
import time


def save(path, text):
    with open(path + ".tmp", "w") as file:
        file.write(text)
        file.flush()
        os.fsync(file.fileno())
    os.rename(path + ".tmp", path)


def read(path):
    with open(path) as file:
        return file.read()


def sharded(directory, rank, ranks, barrier):
    step = f"{directory}/a/b/step"
    os.makedirs(step, exist_ok=True)
    save(f"{step}/rank{rank}", str(rank))
    assert f"rank{rank}" in os.listdir(step)
    barrier.wait()
    assert sorted(os.listdir(step)) == sorted(f"rank{each}" for each in range(ranks))
    assert read(f"{step}/rank{(rank + 1) % ranks}") == str((rank + 1) % ranks)
    barrier.wait()
    os.unlink(f"{step}/rank{rank}")
    barrier.wait()
    assert os.listdir(step) == []
    assert not os.path.exists(f"{step}/rank{(rank + 1) % ranks}")


def subdirectories(directory, rank, ranks, barrier):
    os.makedirs(f"{directory}/step/node{rank}")
    save(f"{directory}/step/node{rank}/file", str(rank))
    barrier.wait()
    assert os.stat(f"{directory}/step").st_nlink == 2 + ranks
    assert read(f"{directory}/step/node{(rank + 1) % ranks}/file") == str((rank + 1) % ranks)


def polling(directory, rank, ranks, barrier):
    assert not os.path.exists(f"{directory}/done")
    barrier.wait()
    if rank == 0:
        save(f"{directory}/done", "done")
    while not os.path.exists(f"{directory}/done"):
        time.sleep(0.01)
    assert read(f"{directory}/done") == "done"


def one_file(directory, rank, ranks, barrier):
    log = os.open(f"{directory}/log", os.O_CREAT | os.O_WRONLY | os.O_APPEND)
    barrier.wait()
    os.write(log, b"%7d\n" % rank)
    barrier.wait()
    assert os.fstat(log).st_size == 8 * ranks
    barrier.wait()
    os.close(log)
    barrier.wait()
    assert sorted(map(int, read(f"{directory}/log").split())) == list(range(ranks))


def run(scenario, directory, rank, ranks, barrier):
    try:
        barrier.wait()
        scenario(directory, rank, ranks, barrier)
    except BaseException:
        barrier.abort()
        raise


def main():
    name, directory, *mounts = sys.argv[1:]
    scenario = {each.__name__: each for each in (sharded, subdirectories, polling, one_file)}[name]
    context = multiprocessing.get_context("fork")
    barrier = context.Barrier(len(mounts))
    ranks = [
        context.Process(target=run, args=(scenario, f"{mount}/{directory}", rank, len(mounts), barrier))
        for rank, mount in enumerate(mounts)
    ]
    for rank in ranks:
        rank.start()
    for rank in ranks:
        rank.join()
    sys.exit(any(rank.exitcode for rank in ranks))


if __name__ == "__main__":
    main()
