"""URLs of the form trainfs://HOST[:PORT][,HOST...]/FSNAME/PATH."""

from __future__ import annotations

SCHEME = "trainfs://"


def split_url(url: str) -> tuple[str, str, str]:
    """Returns the servers, the file system and an absolute path. The scheme may be missing."""
    host, _, rest = url.removeprefix(SCHEME).partition("/")
    fsname, _, path = rest.partition("/")
    if not host or not fsname:
        raise ValueError(f"{url!r} is not a trainfs URL: expected trainfs://HOST[:PORT]/FSNAME/PATH")
    return host.removesuffix(":"), fsname, "/" + path  # a mount source has a colon there
