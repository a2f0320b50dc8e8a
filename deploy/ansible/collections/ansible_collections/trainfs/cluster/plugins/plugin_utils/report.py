"""Collects messages about hosts. This folder runs on the control node."""

from __future__ import annotations

from collections.abc import Iterable

NAMES_SHOWN_MAX = 5


def listed(names: Iterable[str], limit: int = NAMES_SHOWN_MAX) -> str:
    ordered = sorted(names)
    rest = f" and {len(ordered) - limit} more" if len(ordered) > limit else ""
    return ", ".join(ordered[:limit]) + rest


class Messages:
    """A text that applies to a thousand hosts is still one line."""

    def __init__(self) -> None:
        self.hosts_by_text: dict[str, set[str]] = {}

    def add(self, text: str, *hosts: str) -> None:
        self.hosts_by_text.setdefault(text, set()).update(hosts)

    def lines(self) -> list[str]:
        return [f"{listed(hosts)}: {text}" if hosts else text for text, hosts in self.hosts_by_text.items()]

    def __bool__(self) -> bool:
        return bool(self.hosts_by_text)
