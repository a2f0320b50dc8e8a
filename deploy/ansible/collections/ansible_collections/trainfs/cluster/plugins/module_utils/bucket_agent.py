"""What only the bucket agent has: a user, and a file with the credentials of its buckets."""

from __future__ import annotations

import os
import pwd
import re
from pathlib import Path

from .system import CONFIG_DIR, read_text, run, write_text

AGENT = "bucket-agent"  # the name of its role, its key and its instance
USER = "trainfs-bucket-agent"
CREDENTIALS = CONFIG_DIR / f"{AGENT}.credentials"
KEY = CONFIG_DIR / f"{AGENT}.key"
LEVEL_MIN = 13


def configured_buckets(text: str) -> list[str]:
    """Of a file that the playbooks have written."""
    return re.findall(r'^\[bucket\."([^"]+)"\]$', text, re.MULTILINE)


def user() -> pwd.struct_passwd | None:
    try:
        return pwd.getpwnam(USER)
    except KeyError:
        return None


def secret_files() -> list[Path]:
    return [path for path in (KEY, CREDENTIALS) if path.exists()]


def is_current(credentials: str) -> bool:
    owner, found = user(), [path.stat() for path in secret_files()]
    is_private = owner is not None and all(each.st_uid == owner.pw_uid and not each.st_mode & 0o077 for each in found)
    return is_private and read_text(CREDENTIALS) == credentials


def own_secrets() -> None:
    """Lets only the agent read its key and its credentials."""
    if user() is None:  # The package creates it, but the tarball does not.
        run("systemd-sysusers", f"{USER}.conf")
    for path in secret_files():
        path.chmod(0o600)
        run("chown", f"{USER}:", path)


def put_credentials(text: str) -> None:
    if text:
        write_text(CREDENTIALS, text)
    else:
        CREDENTIALS.unlink(missing_ok=True)
    own_secrets()


def withdraw_secrets() -> None:
    """The key stays, because an MDS host stores it for the others."""
    CREDENTIALS.unlink(missing_ok=True)
    if KEY.exists():
        os.chown(KEY, 0, 0)
