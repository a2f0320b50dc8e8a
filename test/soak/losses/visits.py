"""What other processes do in a job's directory. `python3 -m soak.losses.visits FUNCTION DIRECTORY ...` prints JSON."""

import contextlib
import errno
import json
import os
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

from .job import sync_directory
from .oracle import RIVAL_MODE


def take_locks(top: str, *paths: str) -> list[str]:
    """Returns those that it has got. It first needs all that the job's client holds."""
    os.chmod(top, 0o777)
    taken = []
    for path in paths:
        with contextlib.suppress(FileExistsError, FileNotFoundError):
            os.close(os.open(f"{top}/{path}", os.O_WRONLY | os.O_CREAT | os.O_EXCL, RIVAL_MODE))
            taken.append(path)
    return taken


def repeat_after_eio(failed: list[str], function: Callable[..., Any], *arguments: Any) -> None:
    try:
        function(*arguments)
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        failed.append(f"{function.__name__}({arguments[0]})")
        function(*arguments)


def move(top: str) -> list[str]:
    """Renames it, and renames it back. Returns the call that has failed once, if any."""
    failed: list[str] = []
    repeat_after_eio(failed, os.rename, top, f"{top}.moved")
    os.rename(f"{top}.moved", top)
    return failed


def use(top: str) -> list[str]:
    """Writes, syncs and renames in each directory, and moves it. Returns the calls that have failed once."""
    failed: list[str] = []
    for directory, _, _ in list(os.walk(top, topdown=False, onerror=sys.exit)):
        repeat_after_eio(failed, Path.write_text, Path(directory, "visitor"), "data")
        repeat_after_eio(failed, sync_directory, directory)
        os.rename(f"{directory}/visitor", f"{directory}/visited")
        if "visited" not in os.listdir(directory):
            sys.exit(f"the listing of {directory} lacks a new file")
        os.unlink(f"{directory}/visited")
        failed += move(directory)
    return failed


if __name__ == "__main__":
    json.dump({"take_locks": take_locks, "move": move, "use": use}[sys.argv[1]](*sys.argv[2:]), sys.stdout)
