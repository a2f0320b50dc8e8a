"""The statistics of a mount, as in docs/formats/stats.md."""

import os
from pathlib import Path


def read(path: str | Path) -> dict[str, int]:
    """Returns the value of each counter, and the count of each timer. They start again with each client process."""
    lines = (line.split() for line in os.getxattr(path, "system.trainfs.stats").decode().splitlines())
    return {line[1]: int(line[2]) for line in lines if line[0] in ("counter", "timer")}
