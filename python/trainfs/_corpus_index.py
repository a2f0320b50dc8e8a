"""Finds the files of a corpus in the manifests that `tfs index` has written. See docs/formats/indexes.md."""

from __future__ import annotations

import errno
import json
import os
import shlex
import warnings
from collections.abc import Iterator
from typing import NamedTuple

from ._binary_index import decode_name
from ._sources import Paths, absolute, expand_all, list_files, look_up, open_paths, summary
from ._storage import open_storage
from .volume import Volume

_FORMAT_VERSION = 1
_OF_DIRECTORY, _OF_SELECTED = ".tfs-index", ".tfs-index-files"
_SUFFIXES = {"jsonl": (".jsonl", ".ndjson"), "tar": (".tar",)}
_SHOWN_PATHS_MAX = 8  # in the command that an error suggests


class Source(NamedTuple):
    path: str
    size: int
    mtime: int
    samples: int
    fingerprint: str
    index_directory: str


class _Manifest(NamedTuple):
    directory: str
    rows: dict[str, tuple[int, int, int, str]]  # by name, with the fields of Source
    suffixes: tuple[str, ...]

    def source(self, name: str, path: str) -> Source:
        return Source(path, *self.rows[name], self.directory)


def changed(path: str, how: str, command: str) -> ValueError:
    return ValueError(f"{path} {how} since it was indexed; run `{command}`")


class CorpusIndex:
    """`kind` is "jsonl" or "tar". `command` indexes these paths again."""

    def __init__(self, paths: Paths, index: str | os.PathLike[str] | None, volume: Volume | None, kind: str) -> None:
        self.storage, self._names = open_paths(paths, volume)
        self.index_storage, self._output = (self.storage, "") if index is None else open_storage(index, volume)
        words = shlex.join(self._names) if len(self._names) <= _SHOWN_PATHS_MAX else "--files-from LIST"
        self.command = f"tfs index {words}" + (f" --output {shlex.quote(self._output)}" if self._output else "")
        self._kind = kind
        self._has_manifest = False
        self._manifests: dict[str, _Manifest | None] = {}
        self._unreadable: dict[str, Exception] = {}  # by directory; another manifest may have the files

    def sources(self) -> list[Source]:
        found: dict[str, Source] = {}
        for path, is_directory in expand_all(self.storage, self._names):
            for source in self._of_directory(path) if is_directory else [self._of_file(path)]:
                found.setdefault(absolute(self.storage, source.path), source)
        return list(found.values())

    def _manifest(self, directory: str) -> _Manifest | None:
        if directory not in self._manifests:
            self._manifests[directory] = None
            try:
                self._manifests[directory] = self._read(directory)
                self._has_manifest = True
            except FileNotFoundError:
                pass
            except (PermissionError, ValueError) as error:
                self._unreadable[directory] = error
        return self._manifests[directory]

    def _read(self, directory: str) -> _Manifest:
        path, rows = f"{directory}/corpus.json", {}
        try:
            document = json.loads(self.index_storage.read_files([path])[0])
            if (version := document["version"]) == _FORMAT_VERSION:
                for row in (row for row in document["files"] if row["kind"] == self._kind):
                    numbers = int(row["size"]), int(row["mtime"]), int(row["samples"])
                    rows[decode_name(row["name"])] = (*numbers, f"{int(row['fingerprint'], 16):016x}")
                suffixes = map(decode_name, document["jsonl_suffixes"]) if self._kind == "jsonl" else _SUFFIXES["tar"]
                return _Manifest(directory, rows, tuple(suffixes))
        except (ValueError, KeyError, TypeError) as error:
            raise ValueError(f"{path} is not an index: {error!r}; run `{self.command}`") from None
        raise ValueError(f"{path} has format version {version}; use a newer trainfs package")

    def _covering(self, directory: str) -> Iterator[tuple[_Manifest, str]]:
        """Yields the manifests of a directory and of those above it, each with the prefix of its files' names.

        A manifest in --output does not say where its names begin, so it is tried for each of these directories.
        """
        prefix = ""
        while True:
            if manifest := self._manifest(self._output or os.path.join(directory, _OF_DIRECTORY)):
                yield manifest, prefix
            directory, name = os.path.split(absolute(self.storage, directory))
            if name in ("", ".", ".."):
                return
            prefix = f"{name}/{prefix}"

    def _of_directory(self, path: str) -> list[Source]:
        """An index further up must not hide the files that a nearer one takes for their suffix."""
        differences, files = [], set(list_files(self.storage, path, ("",), warns=False))
        present: set[str] = set()
        self._manifest(own := self._output or os.path.join(path, _OF_DIRECTORY))
        if own in self._unreadable:
            raise self._unreadable[own]
        for manifest, prefix in self._covering(path):
            if not (names := [name[len(prefix) :] for name in manifest.rows if name.startswith(prefix)]):
                continue
            indexed = set(names)
            present |= {name for name in files if name.lower().endswith(manifest.suffixes)}
            if present <= indexed <= files:
                return [manifest.source(prefix + name, os.path.join(path, name)) for name in names]
            differences.append((indexed - files, present - indexed))
        if differences:
            missing, added = min(differences, key=lambda each: sum(map(len, each)))
            how = "has been removed" if missing else "has been added to the corpus"
            raise changed(os.path.join(path, min(missing or added)), how, self.command)
        return self._of_parts(path, files)

    def _of_parts(self, directory: str, files: set[str]) -> list[Source]:
        """For a directory whose files or folders were indexed one by one, perhaps with other suffixes."""
        sources, skipped = [], []
        for name in sorted(files, key=os.fsencode):
            try:
                sources.append(self._of_file(os.path.join(directory, name)))
            except (FileNotFoundError, ValueError):
                if name.lower().endswith(_SUFFIXES[self._kind]):
                    raise
                if (".json" if self._kind == "jsonl" else ".tar") in name.lower():
                    skipped.append(name)
        if not sources:
            raise self._not_indexed(directory)
        for place in sorted({source.index_directory for source in sources}):
            if not self._output and (manifest := self._manifest(place)):
                for path in (os.path.join(os.path.dirname(place), name) for name in manifest.rows):
                    if os.path.relpath(path, directory or ".") not in files and not look_up(self.storage, path):
                        raise changed(path, "has been removed", self.command)
        if skipped:
            warnings.warn(f"{directory}: {summary(skipped)} has no index, and is left out", stacklevel=2)
        return sources

    def _of_file(self, path: str) -> Source:
        directory, name = os.path.split(path)
        beside = [] if self._output else [f".{name}{_OF_DIRECTORY}", _OF_SELECTED]
        places = [(self._manifest(os.path.join(directory, each)), "") for each in beside]
        places += self._covering(directory)
        found = [each.source(prefix + name, path) for each, prefix in places if each and prefix + name in each.rows]
        if not found:
            raise self._not_indexed(path)
        if len({(each.size, each.mtime, each.fingerprint) for each in found}) == 1:
            return found[0]
        if self._output:
            found.reverse()  # for a/0.tar, that name is more likely right than 0.tar
        status = self.storage.status(path)  # some of the indexes are stale, or have another file of this name
        return min(found, key=lambda each: (each.size != status.st_size, each.mtime != status.st_mtime_ns))

    def _not_indexed(self, path: str) -> Exception:
        if self._unreadable:
            return next(iter(self._unreadable.values()))
        if self._has_manifest:
            return ValueError(f"{path}: the index has no such {self._kind} file; run `{self.command}`")
        return FileNotFoundError(errno.ENOENT, f"there is no index; run `{self.command}` on a mount", path)
