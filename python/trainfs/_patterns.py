"""Expands the paths of fsspec's bulk operations. A name that exists is literal, even with `*`, `?` or `[` in it."""

from __future__ import annotations

import errno
import os
from glob import escape, has_magic
from typing import Any

from fsspec.utils import other_paths, stringify_path


def is_list(paths: Any) -> bool:
    return not isinstance(paths, (str, os.PathLike))


def names_in(fs: Any, paths: Any) -> list[str]:
    return [fs._strip_protocol(each) for each in (paths if is_list(paths) else [paths])]


def is_pattern(fs: Any, name: str) -> bool:
    return has_magic(name) and not fs.lexists(name)


def resembles_pattern(fs: Any, paths: Any) -> bool:
    """Whether fsspec would take one of the literal names for a pattern."""
    return any(has_magic(name) and fs.lexists(name) for name in names_in(fs, paths))


def _with_literal_directory(fs: Any, pattern: str) -> str:
    """Escapes the longest leading part that exists, so that `run[1]/*` does not match in `run1`."""
    directory = os.path.dirname(pattern)
    while has_magic(directory):
        if fs.lexists(directory):
            return escape(directory) + pattern[len(directory) :]
        directory = os.path.dirname(directory)
    return pattern


def expand(fs: Any, paths: Any, recursive: bool, maxdepth: int | None, follow_links: bool = True) -> list[str]:
    """As expand_path() of fsspec. Without `follow_links`, it does not list a directory through a link to it."""
    if maxdepth is not None and maxdepth < 1:
        raise ValueError("maxdepth must be at least 1")
    found: set[str] = set()
    for name in (names := names_in(fs, paths)):
        if is_pattern(fs, name):
            tops = fs.glob(_with_literal_directory(fs, name), **({"maxdepth": maxdepth} if maxdepth else {}))
            depth = maxdepth and maxdepth - 1
        else:
            tops, depth = [name] if not recursive or fs.lexists(name) else [], maxdepth
        found.update(tops)
        for top in tops if recursive and depth != 0 else ():
            if fs.isdir(top) and (follow_links or not fs.islink(top)):
                found.update(fs.find(top, maxdepth=depth, withdirs=True))
    if not found:
        raise FileNotFoundError(errno.ENOENT, "No such file or directory", ", ".join(names))
    return sorted(found)


def pair_up(
    source_fs: Any,
    source: Any,
    target_fs: Any,
    target: Any,
    recursive: bool,
    maxdepth: int | None,
    follow_links: bool = True,
) -> tuple[list[str], list[str]]:
    """Returns the sources of a copy and their targets, by fsspec's rules for directories and trailing slashes."""
    if is_list(source) and is_list(target):
        sources = names_in(source_fs, source)
    else:
        sources = expand(source_fs, source, recursive, maxdepth, follow_links)
    if not is_list(source) and (not recursive or maxdepth is not None):
        sources = [each for each in sources if not source_fs.isdir(each)]
    if is_list(target):
        if len(targets := names_in(target_fs, target)) != len(sources):
            raise ValueError(f"there are {len(sources)} sources, but {len(targets)} targets")
        return sources, targets
    directory = target_fs._strip_protocol(target)
    if is_list(source) or not sources:
        return sources, [f"{directory.rstrip('/')}/{os.path.basename(each)}" for each in sources]
    if is_pattern(source_fs, source_fs._strip_protocol(source)):
        keeps_name = len(sources) == 1
    else:
        keeps_name = not ends_with_slash(source) and (ends_with_slash(target) or target_fs.isdir(target))
    return sources, other_paths(sources, directory, exists=keeps_name)


def ends_with_slash(path: Any) -> bool:
    return str(stringify_path(path)).endswith("/")
