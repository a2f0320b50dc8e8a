"""Checks the include order against layers.toml. Exempt files are checked too."""

import fnmatch
import functools
import os
import re
import tomllib
from collections.abc import Iterable, Iterator
from dataclasses import dataclass

from tree import HERE, ROOT, Language, include_folders, language

RULES = "tools/dev/lint/layers.toml"
INCLUDE = re.compile(r'\s*#\s*(?:include|include_next|import)\b\s*(?:"([^"]+)"|<([^>]+)>)?')


@dataclass(frozen=True)
class Include:
    line: int
    # The path relative to ROOT of a project file, or the name of another header. Empty if a macro names the header.
    header: str
    in_project: bool


@dataclass(frozen=True)
class Layer:
    area: str
    height: int


@functools.cache
def includes(path: str) -> list[Include]:
    """Resolves the includes of a file as the compiler does. Conditional includes always count."""
    found = []
    for number, line in enumerate((ROOT / path).read_text(errors="replace").split("\n"), 1):
        if not (match := INCLUDE.match(line)):
            continue
        name = match[1] or match[2] or ""
        folders = ([os.path.dirname(path)] if match[1] else []) + include_folders(path)
        candidates = (ROOT / folder / name for folder in folders)
        file = next((candidate.resolve() for candidate in candidates if candidate.is_file()), None)
        if file and file.is_relative_to(ROOT):
            found.append(Include(number, str(file.relative_to(ROOT)), in_project=True))
        else:
            found.append(Include(number, name and os.path.normpath(name), in_project=False))
    return found


def reachable(include: Include) -> list[str]:
    """Returns the header and all headers that it includes through project files."""
    found = {include.header: None}
    pending = [include]
    while pending:
        current = pending.pop()
        for inner in includes(current.header) if current.in_project else []:
            if inner.header not in found:
                found[inner.header] = None
                pending.append(inner)
    return list(found)


def matches(name: str, patterns: Iterable[str]) -> bool:
    return any(fnmatch.fnmatchcase(name, pattern) for pattern in patterns)


class Rules:
    def __init__(self) -> None:
        self.config = tomllib.loads((HERE / "layers.toml").read_text())
        self.layers = {
            folder: Layer(area, height)
            for area, settings in self.config["area"].items()
            for height, layer in enumerate(settings["layers"])
            for folder in ([layer] if isinstance(layer, str) else layer)
        }

    def check(self, selected: list[str]) -> Iterator[str]:
        """Yields the findings in the selected files and their folders."""
        roots = tuple(f"{root}/" for root in self.config["roots"])
        sources = [path for path in selected if path.startswith(roots) and language(path) is Language.CPP]
        for folder in sorted({os.path.dirname(path) for path in sources} - self.layers.keys()):
            yield f"{folder}: the folder is in no layer; add it to {RULES}"
        for path in sources:
            if os.path.dirname(path) not in self.layers:
                continue
            for include in includes(path):
                if problem := self.against_order(path, include) or self.forbidden(path, include):
                    yield f"{path}:{include.line}: {problem} (see {RULES})"

    def against_order(self, path: str, include: Include) -> str | None:
        if not include.header:
            return "a macro names the header, so the include order cannot be checked"
        if not include.in_project:
            return None
        if any(path == rule["file"] and include.header in rule["headers"] for rule in self.config["allow"]):
            return None
        own = self.layers[os.path.dirname(path)]
        other = self.layers.get(os.path.dirname(include.header))
        if other is None:
            return f"includes {include.header}, which is in no layer"
        if other.area == own.area:
            return f"includes {include.header}, which is in a higher layer" if other.height > own.height else None
        if other.area not in self.config["area"][own.area]["uses"]:
            return f"includes {include.header}, but {own.area} must not include {other.area}"
        return None

    def forbidden(self, path: str, include: Include) -> str | None:
        for rule in self.config["forbid"]:
            if not matches(os.path.dirname(path), rule["folders"]):
                continue
            for header in reachable(include):
                if matches(header, rule["headers"]):
                    through = "" if header == include.header else f" through {include.header}"
                    return f"includes {header}{through}, but {rule['reason']}"
        return None
