"""queue_files MDS_PID DIRECTORY: stops the MDS, and leaves the closed files 1, 2 and 3 in the client's queue."""

import os
import shutil
import signal
import sys
import threading
from collections.abc import Iterable
from pathlib import Path

ATTEMPTS = 10


def write(directory: Path, numbers: Iterable[int]) -> None:
    for number in numbers:
        (directory / str(number)).write_text(f"{number}\n")


def main() -> None:
    mds, directory = int(sys.argv[1]), Path(sys.argv[2])
    # The client may lack a hold: just after an unmount, or if this process was not scheduled for a second.
    for _ in range(ATTEMPTS):
        directory.mkdir(parents=True)
        write(directory, range(10, 18))
        os.kill(mds, signal.SIGSTOP)
        writer = threading.Thread(target=write, args=(directory, (1, 2, 3)))
        writer.start()
        writer.join(2)
        if not writer.is_alive():
            return
        os.kill(mds, signal.SIGCONT)
        writer.join()
        shutil.rmtree(directory)
    sys.exit(f"the client queues no changes in {directory}")


if __name__ == "__main__":
    main()
