"""What tools/lint stores outside the checkout: the Python linters and the keys of clean results."""

import contextlib
import fcntl
import hashlib
import json
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

from tree import HERE, LintError, digest

DIRECTORY = Path(os.environ.get("TRAINFS_LINT_CACHE") or "/var/cache/trainfs-lint").absolute()
RESULTS = DIRECTORY / "clean"
UNUSED_SECONDS_MAX = 30 * 24 * 3600


def prepare() -> None:
    """Creates the cache and removes results that no run has used for a long time."""
    with contextlib.suppress(OSError):
        RESULTS.mkdir(parents=True, exist_ok=True)
    if not os.access(RESULTS, os.W_OK):
        raise LintError(f"cannot write to {DIRECTORY}; run as root or set TRAINFS_LINT_CACHE to another directory")
    for entry in RESULTS.iterdir():
        with contextlib.suppress(FileNotFoundError):  # Another run can remove it first.
            if entry.stat().st_mtime < time.time() - UNUSED_SECONDS_MAX:
                entry.unlink()


def key(*inputs: object) -> str:
    """Names a result by everything that it depends on. The inputs must not contain the path of the checkout."""
    return hashlib.sha256(json.dumps([digest(HERE / "linters.py"), inputs]).encode()).hexdigest()


def is_clean(result: str) -> bool:
    try:
        os.utime(RESULTS / result)
    except FileNotFoundError:
        return False
    return True


def mark_clean(result: str) -> None:
    (RESULTS / result).touch()


def python_linters() -> Path:
    """Returns the directory with ruff and mypy. The first run installs them, and concurrent runs wait for it."""
    requirements = HERE / "requirements.txt"
    environment = DIRECTORY / f"python{sys.version_info.major}.{sys.version_info.minor}-{digest(requirements)[:12]}"
    with (DIRECTORY / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not (environment / "complete").exists():
            print(f"installing ruff and mypy into {environment}", flush=True)
            shutil.rmtree(environment, ignore_errors=True)
            create = [sys.executable, "-m", "venv", str(environment)]
            install = [str(environment / "bin/pip"), "install", "--no-deps", "--no-cache-dir", "-r", str(requirements)]
            for command in (create, install):
                done = subprocess.run(command, capture_output=True, text=True, check=False)
                if done.returncode != 0:
                    raise LintError(f"cannot install ruff and mypy:\n{done.stdout}{done.stderr}")
            (environment / "complete").touch()
    return environment / "bin"
