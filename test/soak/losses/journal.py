"""The calls of one job, in order. The job writes a line before and after each, so a reader sees the call in flight."""

import json
from dataclasses import dataclass
from pathlib import Path
from typing import Any

# A rename appends this to a name. Journals leave it out, so that a file keeps its path.
PUBLISHED = ".done"


@dataclass
class Call:
    number: int
    verb: str
    path: str  # relative to the job's directory
    value: Any = None  # write: offset, length and checksum; chmod: mode; chown: owner; link: the old name
    began: float = 0
    ended: float | None = None
    error: str | None = None

    def __str__(self) -> str:
        return f"call {self.number}, {self.verb}({self.path})"


def read(path: Path) -> list[Call]:
    calls = (Call(**json.loads(line)) for line in path.read_text().split("\n")[:-1])
    return list({call.number: call for call in calls}.values())
