"""Finds the files that a path, a pattern or a list of these names. src/pack/patterns.h has the same rules."""

from __future__ import annotations

import errno
import fnmatch
import os
import re
import stat
import warnings
from collections.abc import Callable, Iterable, Iterator
from typing import Any, NamedTuple, Union

from ._native import raise_if_outage
from ._storage import MountStorage, Storage, open_storage
from ._urls import SCHEME, split_url
from .volume import Volume

Paths = Union[str, "os.PathLike[str]", Iterable[Union[str, "os.PathLike[str]"]]]

_BRACES = re.compile(r"\{(?:([0-9]{1,18})\.\.([0-9]{1,18})|([^{},]*,[^{}]*))\}")
_WILDCARD = re.compile(r"[*?[]")
_ALTERNATIVES_MAX = 1 << 20  # of the braces in one pattern


class Match(NamedTuple):
    path: str
    is_directory: bool


def list_files(storage: Storage, root: str, suffixes: tuple[str, ...], warns: bool = True) -> list[str]:
    """As `tfs index` does, it leaves out hidden names, and links to directories with a warning."""
    names, links, prefixes = [], [], [""]
    while prefixes:
        for entry in _entries(storage, os.path.join(root, prefix := prefixes.pop()), "*"):
            is_wanted = entry.name.lower().endswith(suffixes)
            if entry.is_dir(follow_symlinks=False):
                prefixes.append(f"{prefix}{entry.name}/")
            elif (is_wanted or warns) and holds_for_target(entry.is_dir):
                links.append(prefix + entry.name)
            elif is_wanted:
                names.append(prefix + entry.name)
    if links and warns:
        message = f"{root}: {summary(sorted(links))} is a link to a directory, and is left out; name it in a list"
        warnings.warn(message, stacklevel=2)
    return names


def holds_for_target(test: Callable[..., bool]) -> bool:
    """Takes `is_dir` or `is_file` of a directory entry. Neither holds for a link that cannot be followed."""
    try:
        return test(follow_symlinks=True)
    except OSError as error:
        raise_if_outage(error)
        return False


def open_paths(paths: Paths, volume: Volume | None) -> tuple[Storage, list[str]]:
    """As open_storage(), for one path or several. It expands nothing."""
    texts = [os.fsdecode(each) for each in ([paths] if isinstance(paths, (str, bytes, os.PathLike)) else paths)]
    if not texts:
        raise ValueError("the list of paths is empty")
    if isinstance(paths, (set, frozenset)):  # each process would iterate over it in another order
        texts.sort()
    places = {split_url(text)[:2] if text.startswith(SCHEME) else None: text for text in texts}
    if volume is None and len(places) > 1:
        first, second, *_ = places.values()
        raise ValueError(f"{first} and {second} cannot be one dataset; give only paths, or URLs of one file system")
    opened = [open_storage(text, volume) for text in texts]
    return opened[0][0], [path for _, path in opened]


def absolute(storage: Storage, path: str) -> str:
    """The working directory of the process means nothing to a volume."""
    return os.path.abspath(path) if isinstance(storage, MountStorage) else os.path.normpath(path)


def summary(names: list[str]) -> str:
    return names[0] + (f" (and {len(names) - 1} more)" if len(names) > 1 else "")


def distinct(paths: Iterable[str]) -> list[str]:
    first: dict[str, str] = {}
    for path in paths:
        first.setdefault(os.path.abspath(path), path)
    return list(first.values())


def look_up(storage: Storage, path: str) -> Match | None:
    try:
        return Match(path, stat.S_ISDIR(storage.status(path).st_mode))
    except OSError as error:
        if error.errno in (errno.ENOENT, errno.ENOTDIR, errno.ENAMETOOLONG):
            return None
        raise


def is_pattern(storage: Storage, name: str) -> bool:
    return bool(_WILDCARD.search(name) or "{" in name) and not look_up(storage, name)


def fixed_directory(storage: Storage, name: str) -> str:
    """Returns the leading directories that are no pattern."""
    while is_pattern(storage, name := os.path.dirname(name)):
        pass
    return name


def expand_all(storage: Storage, names: Iterable[str]) -> list[Match]:
    return [match for name in names for each in alternatives(storage, name) for match in matches(storage, each)]


def alternatives(storage: Storage, name: str) -> list[str]:
    """Expands the braces. Each result needs a match of its own, so that a missing shard is noticed."""
    if not is_pattern(storage, name):
        return [name]
    position = len(fixed_directory(storage, name))
    results = [name[:position]]
    for found in _BRACES.finditer(name, position):
        words = _numbers(found[1], found[2]) if found[3] is None else found[3].split(",")
        if len(results) * len(words) > _ALTERNATIVES_MAX:
            raise ValueError(f"{name}: its braces give more than {_ALTERNATIVES_MAX} names; use * instead")
        results = [each + name[position : found.start()] + word for each in results for word in words]
        position = found.end()
    return [each + name[position:] for each in results]


def _numbers(first: str, last: str) -> list[str]:
    is_padded = any(len(each) > 1 and each[0] == "0" for each in (first, last))
    width, step = max(len(first), len(last)) * is_padded, 1 if int(first) <= int(last) else -1
    return [str(each).zfill(width) for each in range(int(first), int(last) + step, step)[: _ALTERNATIVES_MAX + 1]]


def matches(storage: Storage, name: str) -> list[Match]:
    """Expands the wildcards of a name. There is at least one match."""
    if found := look_up(storage, name):
        return [found]
    if not _WILDCARD.search(name):
        raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), name)
    parts = [part for part in name.split("/") if part]
    reached = {Match("/" if name.startswith("/") else "", True)}
    for number, part in enumerate(parts, 1):
        if part != "**" or number < len(parts):  # at the end, it means what the directory means
            reached = {each for path, is_directory in reached if is_directory for each in _step(storage, path, part)}
        else:
            reached = {Match(path or ".", True) for path, is_directory in reached if is_directory}
    if results := sorted(each for each in reached if each.is_directory or not name.endswith("/")):
        return results
    raise FileNotFoundError(errno.ENOENT, "no file matches this pattern", name)


def _step(storage: Storage, directory: str, part: str) -> Iterator[Match]:
    if found := look_up(storage, os.path.join(directory, part)):
        yield found
    elif part == "**":
        yield Match(directory, True)
        for entry in _entries(storage, directory, "*"):
            if entry.is_dir(follow_symlinks=False):
                yield from _step(storage, os.path.join(directory, entry.name), part)
    elif _WILDCARD.search(part):
        for entry in _entries(storage, directory, part.replace("[^", "[!")):
            path, is_directory = os.path.join(directory, entry.name), entry.is_dir(follow_symlinks=True)
            if is_directory or entry.is_file(follow_symlinks=True) or not look_up(storage, path):
                yield Match(path, is_directory)  # The reader reports a broken link.
            else:
                warnings.warn(f"{path} is a special file, and is left out", stacklevel=2)


def _entries(storage: Storage, directory: str, pattern: str) -> Iterator[Any]:
    for entry in storage.scandir(directory or "."):
        if fnmatch.fnmatchcase(entry.name, pattern) and (pattern[0] == "." or entry.name[0] != "."):
            yield entry
