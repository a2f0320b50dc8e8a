"""The variables of the inventory: their types, and how they become TOML. docs/operators/ansible.md describes them."""

from __future__ import annotations

import ipaddress
import json
import os
import re
from collections.abc import Callable, Mapping
from typing import Any

from ..module_utils.bucket_agent import AGENT
from ..module_utils.system import Json
from .buckets import parse_buckets
from .switches import switch

# The playbooks set these keys, or they are meant for a single start.
RESERVED_KEYS = {
    "mds": ("target", "listen", "advertise", "key", "check", "restore", "force-new-cluster"),
    "oss": ("targets", "advertise", "rack", "key", "accept-older-copy"),
    "manager": ("source", "key"),
    AGENT: ("source", "key", "bucket"),
}
ADDRESSES_MAX = 16
PARITY_NODES_MIN = {"4+2": 7, "6+3": 10}  # by code
UNIT_SECONDS = {"": 1, "s": 1, "m": 60, "h": 3600, "d": 86400, "w": 7 * 86400}
TRASH_SECONDS_DEFAULT, TRASH_SECONDS_MAX = 86400, 365 * 86400


def plain(value: Any) -> Any:
    """Drops the types of Ansible, such as that of a value from its vault."""
    if isinstance(value, Mapping):
        return {str(key): plain(each) for key, each in value.items()}
    if isinstance(value, (list, tuple)):
        return [plain(each) for each in value]
    for kind in (bool, int, float):
        if isinstance(value, kind):
            return kind(value)
    return None if value is None else "".join(str(value))


def text_like(pattern: str, expected: str) -> Callable[[Any], str]:
    def parse(value: Any) -> str:
        if isinstance(value, bool) or not isinstance(value, (str, int)) or not re.fullmatch(pattern, str(value)):
            raise ValueError(f"is {value!r}, but must be {expected}")
        return str(value)

    return parse


def list_of(parse: Callable[[Any], str]) -> Callable[[Any], list[str]]:
    """Also takes one value, or a text with commas."""

    def parse_all(value: Any) -> list[str]:
        values = value.replace(",", " ").split() if isinstance(value, str) else value
        return [parse(each) for each in (values if isinstance(values, list) else [values])]

    return parse_all


def seconds(value: Any) -> int:
    return int(text_like(r"[1-9][0-9]{0,6}", "a number of seconds from 1 to 9999999")(value))


def trash_seconds(value: Any) -> int:
    """YAML turns `on` and `off` into booleans."""
    word = str(value).lower()
    if word in ("true", "yes", "on", "false", "no", "off"):
        return TRASH_SECONDS_DEFAULT if switch(word) else 0
    total = sum(int(count) * UNIT_SECONDS[unit] for count, unit in re.findall(r"([0-9]+)([smhdw]?)", word))
    if not re.fullmatch(r"[0-9]+|([0-9]+[smhdw])+", word) or total > TRASH_SECONDS_MAX:
        raise ValueError(f"is {value!r}, but must be off or a duration such as 24h, of at most 365d")
    return total


def parity(value: Any) -> str:
    """YAML turns `off` into a boolean."""
    word = str(value).lower()
    if word in ("none", "off", "false", "no"):
        return "none"
    if word not in PARITY_NODES_MIN:
        raise ValueError(f"is {value!r}, but must be {', '.join(PARITY_NODES_MIN)} or none")
    return word


def path(value: Any) -> str:
    expected = "an absolute path without spaces, quotes, commas or backslashes"
    return os.path.normpath(text_like(r"/[^/\s\"'\\,#\x00-\x1f][^\s\"'\\,#\x00-\x1f]*", expected)(value))


def device(value: Any) -> str:
    return path(text_like(r"/dev/.+", "a device of trainfs_mdt or trainfs_osts")(value))


def address(value: Any) -> str:
    text = str(value).removeprefix("[").removesuffix("]")
    try:
        return str(ipaddress.ip_address(text))
    except ValueError:
        return text_like(r"(?a)\w[\w.-]{0,252}", "a host name or an IP address, without a port")(value)


def addresses(value: Any) -> list[str]:
    found = list_of(address)(value)
    if not 1 <= len(found) <= ADDRESSES_MAX:
        raise ValueError(f"must have 1 to {ADDRESSES_MAX} addresses")
    return found


def toml_value(value: Any) -> str:
    if isinstance(value, list):
        return "[" + ", ".join(map(toml_value, value)) + "]"
    if isinstance(value, dict):
        return "{" + ", ".join(f"{toml_value(key)} = {toml_value(each)}" for key, each in value.items()) + "}"
    if value is None:
        raise ValueError("has an empty value")
    return json.dumps(value, ensure_ascii=False).replace("\x7f", "\\u007f")


def toml_text(settings: Json) -> str:
    return "".join(f"{key} = {toml_value(value)}\n" for key, value in sorted(settings.items()))


def config_attribute(kind: str) -> str:
    return f"{kind.replace('-', '_')}_config"


def settings_of(kind: str) -> Callable[[Any], Json]:
    """An error never quotes a value, which may be a secret."""

    def parse(value: Any) -> Json:
        if not isinstance(value, dict) or not all(re.fullmatch(r"[a-z][a-z0-9_-]*", key) for key in value):
            raise ValueError("must map keys of trainfs.conf(5) to their values")
        settings = {key.replace("_", "-"): each for key, each in value.items()}
        if reserved := [key for key in RESERVED_KEYS[kind] if key in settings]:
            raise ValueError(f"must not set {', '.join(reserved)}")
        toml_text(settings)
        return settings

    return parse


# Each name without "trainfs_", with its parser.
CLUSTER_VARIABLES: dict[str, Callable[[Any], Any]] = {
    "fsname": text_like(r"[A-Za-z0-9_-]{1,8}", "1 to 8 letters, digits, '_' or '-'"),
    "write_behind": switch,
    "queued_renames": switch,
    "trash": trash_seconds,
    "parity": parity,
    "wait_seconds": seconds,
    "raise_level": switch,
    "fsck": switch,
    "retire": list_of(text_like(r"\S+", "the name of a host")),
    "unlock": list_of(text_like(r"run-[0-9a-f]{12}", "the ID that the message about the lock gives")),
}
HOST_VARIABLES: dict[str, Callable[[Any], Any]] = {
    "packages": text_like(r".+", "a directory"),
    "address": addresses,
    "rack": text_like(r"(?a)[\w.:/-]{1,255}", "a name of letters, digits and the characters _.:/-"),
    "mdt": path,
    "osts": list_of(path),
    "allow_noise": list_of(device),
    "firewalld_zone": text_like(r"(?a)\w[\w/-]{0,127}", "the name of a zone of firewalld"),
    "mountpoint": path,
    "mount_options": list_of(text_like(r"[^\s,\\#\x00-\x1f]+", "a mount option without spaces")),
    "metrics": switch,
    "buckets": parse_buckets,
    **{config_attribute(kind): settings_of(kind) for kind in RESERVED_KEYS},
}
VARIABLES = {**CLUSTER_VARIABLES, **HOST_VARIABLES}
