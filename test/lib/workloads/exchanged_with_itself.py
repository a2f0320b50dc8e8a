"""On one mount a name is exchanged with itself all the time; on another one files are put there and removed. Each time the name is
free then, also on the first."""
import contextlib
import os
import sys
import threading
from concurrent.futures import ThreadPoolExecutor

from tree_view import RENAME_EXCHANGE, rename


def main(a, b, rounds):
    stopping = threading.Event()

    def exchange():
        while not stopping.is_set():
            with contextlib.suppress(FileNotFoundError):
                rename(f"{a}/name", f"{a}/name", RENAME_EXCHANGE)

    exchanger = ThreadPoolExecutor(1).submit(exchange)
    try:
        for number in range(int(rounds)):
            for _ in range(3):
                open(f"{b}/new", "x").close()
                os.rename(f"{b}/new", f"{b}/name")
            os.unlink(f"{b}/name")
            if os.path.exists(f"{a}/name"):
                sys.exit(f"FAILED: what was removed {number} times is there")
    finally:
        stopping.set()
        exchanger.result()  # Raises what the thread raised.


if __name__ == "__main__":
    main(*sys.argv[1:])
