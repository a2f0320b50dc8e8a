"""The variable trainfs_buckets. It has the tables [bucket.NAME] of trainfs-bucket-agent(8), and their credentials."""

from __future__ import annotations

import re
from typing import Any

from ..module_utils.bucket_agent import CREDENTIALS
from ..module_utils.system import Json
from .switches import switch

# The keys that go into the file of credentials instead, with their names there.
SECRET_KEYS = {
    "access-key-id": "aws_access_key_id",
    "secret-access-key": "aws_secret_access_key",
    "session-token": "aws_session_token",
}


def parse_buckets(value: Any) -> Json:
    """An error never quotes a value, which may be a secret. The agent itself checks the rest."""
    if not isinstance(value, dict) or not all(isinstance(each, dict) for each in value.values()):
        raise ValueError('must map names to settings, as in {corpus: {url: "s3://BUCKET/PREFIX", ...}}')
    buckets, problems = {}, []
    for name, settings in value.items():
        if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,63}", name):
            raise ValueError("has a name that is not 1 to 64 letters, digits and characters of '._-'")
        # In YAML, {key:value} without a space is one key.
        if not all(re.fullmatch(r"[A-Za-z][A-Za-z_-]{0,31}", key) for key in settings):
            raise ValueError(f"has a malformed key for {name}; a colon needs a space after it")
        bucket = {key.lower().replace("_", "-").removeprefix("aws-"): each for key, each in settings.items()}
        # A value from a vault often ends with a newline.
        buckets[name] = {key: each.strip() if isinstance(each, str) else each for key, each in bucket.items()}
        problems += [f"{name} {problem}" for problem in problems_of(buckets[name])]
    if problems:
        raise ValueError(f"is invalid: {'; '.join(problems)}")
    return buckets


def problems_of(bucket: Json) -> list[str]:
    found = ["has no url"] * ("url" not in bucket)
    for key, value in bucket.items():
        if not isinstance(value, (str, int, float)):
            found.append(f"needs a single value for {key}")
        elif key in SECRET_KEYS and not (isinstance(value, str) and re.fullmatch(r"[!-~]{1,8192}", value)):
            found.append(f"needs ASCII text without spaces for {key}, in quotes if it is a number")
        elif key in ("credentials-file", "ca-file") and not str(value).startswith("/"):
            found.append(f"needs an absolute path for {key}")
    has_secrets = any(key in bucket for key in SECRET_KEYS)
    if has_secrets and not {"access-key-id", "secret-access-key"} <= set(bucket):
        found.append("needs both access-key-id and secret-access-key")
    if "profile" in bucket and "credentials-file" not in bucket:
        found.append("has a profile, but no credentials-file")
    try:
        switches = sum(switch(bucket.get(key, False)) for key in ("instance-metadata", "anonymous"))
    except ValueError:  # its message quotes the value
        return [*found, "needs true or false for instance-metadata and anonymous"]
    if has_secrets + ("credentials-file" in bucket) + switches != 1:
        found.append("needs exactly one of access-key-id, credentials-file, instance-metadata and anonymous")
    return found


def tables(buckets: Json) -> dict[str, Json]:
    """The settings without the secrets. Each bucket with secrets has a profile of its name in one file."""
    return {
        name: {key: value for key, value in bucket.items() if key not in SECRET_KEYS}
        | ({"credentials-file": str(CREDENTIALS), "profile": name} if "access-key-id" in bucket else {})
        for name, bucket in sorted(buckets.items())
    }


def credentials_text(buckets: Json) -> str:
    """After a space, the AWS SDK would take a value that starts with # or ; for a comment."""
    return "".join(
        f"[{name}]\n" + "".join(f"{proper}={bucket[key]}\n" for key, proper in SECRET_KEYS.items() if key in bucket)
        for name, bucket in sorted(buckets.items())
        if "access-key-id" in bucket
    )


def secrets_of(buckets: Json) -> list[str]:
    return [bucket[key] for bucket in buckets.values() for key in SECRET_KEYS if key in bucket]
