"""A build backend (PEP 517) for the root of the repository. It runs that of setuptools in python/."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

from setuptools import build_meta

_PROJECT = Path(__file__).resolve().parents[2] / "python"


def __getattr__(name: str) -> Any:
    """Returns a hook. A front end calls it in a process of its own, with absolute paths."""
    hook = getattr(build_meta, name)
    if name.startswith("_"):
        raise AttributeError(name)
    os.chdir(_PROJECT)
    return hook
