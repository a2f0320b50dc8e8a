"""The words for true and false in the inventory."""

from __future__ import annotations

from typing import Any


def switch(value: Any) -> bool:
    word = str(value).lower()
    if word not in ("true", "yes", "on", "1", "false", "no", "off", "0"):
        raise ValueError(f"is {value!r}, but must be true or false")
    return word in ("true", "yes", "on", "1")
