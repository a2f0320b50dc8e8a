"""The directory to which a key is limited, and paths below it. The format is in docs/formats/keys.md."""

from __future__ import annotations

import base64
import os
import re
import struct
from collections.abc import Sequence

_KEY_FILE_BYTES_MAX = 64 << 10
_CERTIFICATE = re.compile(rb"-----BEGIN CERTIFICATE-----([^-]*)-----END CERTIFICATE-----")
# The object identifier of the extension, in DER.
_KEY_INFO = bytes.fromhex("06146983e3d1d3efe3dddabb9994e3c8818fde8be646")
_OCTET_STRING = 4


def find_key_file(given: str | None, fsname: str) -> str | None:
    """Chooses as the library does."""
    default = os.path.join(os.environ.get("TRAINFS_KEY_DIR") or "/etc/trainfs", f"{fsname}.key")
    return given or os.environ.get("TRAINFS_KEY") or (default if os.path.exists(default) else None)


def key_directory(file: str) -> list[bytes]:
    """Returns the names of the directory's path. It checks no signature: the library does so when it connects."""
    with open(os.open(file, os.O_RDONLY | os.O_NONBLOCK), "rb") as opened:
        return parse_key_directory(opened.read(_KEY_FILE_BYTES_MAX) or b"")


def parse_key_directory(text: bytes) -> list[bytes]:
    """Raises ValueError."""
    for encoded in _CERTIFICATE.findall(text):
        _, found, rest = base64.b64decode(encoded).partition(_KEY_INFO)
        if found:
            try:
                return _directory_in(_octets(_octets(rest)))
            except (IndexError, struct.error):
                raise ValueError("its certificate is truncated") from None
    raise ValueError("it has no certificate of a trainfs key")


def _octets(der: bytes) -> bytes:
    if der[0] != _OCTET_STRING:
        raise ValueError("its certificate is malformed")
    start = 2 + max(der[1] - 0x80, 0)
    return der[start : start + (der[1] if start == 2 else int.from_bytes(der[2:start], "big"))]


def _directory_in(info: bytes) -> list[bytes]:
    if info[0] != 1:
        raise ValueError("it has a newer format, which needs a later release of this package")
    offset = 1
    for gap in (0, 0, struct.calcsize("<QIBqQ")):  # before the strings fsname, name and path
        (length,) = struct.unpack_from("<I", info, offset + gap)
        (text,) = struct.unpack_from(f"{length}s", info, offset + gap + 4)
        offset += gap + 4 + length
    return [name for name in text.split(b"/") if name]


def path_below(directory: Sequence[bytes], path: bytes) -> bytes | None:
    """Returns an absolute path as seen from the directory, or None if it leads elsewhere."""
    names, wanted = path.split(b"/"), list(directory)
    reached: list[bytes] = []
    start = None
    for number, name in enumerate(names):
        if name == b"..":
            del reached[-1:]
        elif name not in (b"", b"."):
            reached.append(name)
        if reached[: len(wanted)] != wanted:
            start = None
        elif start is None:
            start = number + 1
    return None if start is None else b"/" + b"/".join(names[start:])
