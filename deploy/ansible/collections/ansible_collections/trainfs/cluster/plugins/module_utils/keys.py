"""The key files of a host."""

from __future__ import annotations

from pathlib import Path

from .bucket_agent import AGENT, KEY
from .system import CONFIG_DIR, Json, attempt, is_installed

FILES = {
    "admin": "{}.admin.key",
    "server": "{}.server.key",
    "client": "{}.key",
    "manager": "manager.key",
    AGENT: KEY.name,
}
DAEMON_KEYS = ("manager", AGENT)  # admin keys that the playbooks create, each for the role of its name


def key_path(fsname: str, name: str) -> Path:
    return CONFIG_DIR / FILES[name].format(fsname)


def describe(fsname: str) -> Json:
    """What each file that exists says about itself, without its secret. That is empty until tfs is installed."""
    found: Json = {}
    for name in FILES:
        path = key_path(fsname, name)
        if not path.exists():
            continue
        found[name] = {}
        if is_installed("tfs"):
            shown = attempt("tfs", "key", "show", "--json", path)
            if shown.status == 0:
                found[name] = {key: shown.json()[key] for key in ("name", "id", "generation", "authority")}
            else:
                found[name] = {"problem": shown.errors.strip() or shown.reason}
    return found
