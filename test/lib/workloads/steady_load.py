"""steady_load.py DIRECTORY STOP_FILE: creates, renames, reads and removes files until STOP_FILE exists.

Any error or wrong byte ends it with a traceback. It writes the number of finished rounds to STOP_FILE.rounds.
"""

import os
import random
import sys
import time
from pathlib import Path

FILES_KEPT = 20


def content(number):
    generator = random.Random(number)
    return generator.randbytes(generator.randrange(300_000))


def main():
    directory, stop = Path(sys.argv[1]), Path(sys.argv[2])
    number = 0
    while not stop.exists():
        with open(directory / "draft", "xb") as file:
            file.write(content(number))
            file.flush()
            os.fsync(file.fileno())
        os.rename(directory / "draft", directory / str(number))
        if number >= FILES_KEPT:
            oldest = directory / str(number - FILES_KEPT)
            assert oldest.read_bytes() == content(number - FILES_KEPT), oldest
            oldest.unlink()
        number += 1
        Path(f"{stop}.draft").write_text(str(number))
        os.rename(f"{stop}.draft", f"{stop}.rounds")
        time.sleep(0.01)
    kept = range(max(0, number - FILES_KEPT), number)
    assert sorted(map(int, os.listdir(directory))) == list(kept), os.listdir(directory)
    for each in kept:
        assert (directory / str(each)).read_bytes() == content(each), each


main()
