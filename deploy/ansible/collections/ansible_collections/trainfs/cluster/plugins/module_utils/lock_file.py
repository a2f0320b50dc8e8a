"""An MDS host's part of the lock of the cluster. plugin_utils/run_lock.py has the rules."""

from __future__ import annotations

import fcntl
import json
from pathlib import Path

from .system import Failure, Json, read_text, write_text

LOCK_FILE = Path("/run/trainfs-ansible/lock.json")


def read() -> Json:
    """The last run that has taken the lock since this host booted, or {}."""
    try:
        return dict(json.loads(read_text(LOCK_FILE) or "{}"))
    except (TypeError, ValueError) as error:
        raise Failure(f"{LOCK_FILE} is corrupt ({error}); remove it") from None


def replace(former_ids: list[str], record: Json) -> Json:
    """Stores the record only if the present one has one of these IDs, or "" for none. Returns what is stored now."""
    LOCK_FILE.parent.mkdir(mode=0o755, exist_ok=True)
    with LOCK_FILE.with_suffix(".guard").open("w") as guard:
        fcntl.flock(guard, fcntl.LOCK_EX)
        if read().get("id", "") in former_ids:
            write_text(LOCK_FILE, json.dumps(record) + "\n")
        return read()
