"""Two mounts: a directory is removed by its name on one of them, while the other one exchanges it for another."""
import errno
import multiprocessing
import os
import random
import sys
import time

from tree_view import RENAME_EXCHANGE, rename, want_mdt_for

ROUNDS = 100
APART_SECONDS = 0.005  # at most


def remove(path, wanted):
    """Each time that it is asked for. Says whether there was nothing in it."""
    while True:
        wanted.recv()
        time.sleep(random.uniform(0, APART_SECONDS))
        try:
            os.rmdir(path)
            wanted.send(True)
        except OSError as error:
            if error.errno not in (errno.ENOTEMPTY, errno.ESTALE):
                raise
            wanted.send(False)


def make(path, mdt):
    want_mdt_for(path, mdt)
    os.mkdir(path)


def try_on(a, b, mdt):
    """Of directories that this MDT has, in others of MDT0."""
    for top in f"{a}/{mdt}", f"{a}/{mdt}/here", f"{a}/{mdt}/there":
        make(top, 0)
    here, there = f"{mdt}/here/name", f"{mdt}/there/name"
    make(f"{a}/{here}", mdt)
    make(f"{a}/{there}", mdt)
    os.mkdir(f"{a}/{here}/something")
    full = os.open(f"{a}/{here}", os.O_RDONLY | os.O_DIRECTORY)
    wanted, remover = multiprocessing.Pipe()
    multiprocessing.Process(target=remove, args=(f"{a}/{here}", remover), daemon=True).start()
    removed = 0
    for _ in range(ROUNDS):
        wanted.send(None)
        time.sleep(random.uniform(0, APART_SECONDS))
        rename(f"{b}/{here}", f"{b}/{there}", RENAME_EXCHANGE)
        if wanted.recv():
            removed += 1
            make(f"{b}/{here}", mdt)
        if os.listdir(full) != ["something"]:
            sys.exit(f"FAILED: after {removed} others were removed, a directory of MDT{mdt} shows {os.listdir(full)}")
        rename(f"{b}/{here}", f"{b}/{there}", RENAME_EXCHANGE)
    print(f"MDT{mdt}: {removed} removed")


if __name__ == "__main__":
    for index in 0, 1:
        try_on(*sys.argv[1:], index)
