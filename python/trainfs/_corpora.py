"""Datasets over JSONL files and tar files that `tfs index` has indexed. They are read in place."""

from __future__ import annotations

import errno
import functools
import json
import os
import shlex
import stat
import warnings
import zlib
from collections.abc import Callable, Iterable
from typing import Any, NamedTuple

from ._binary_index import LINES, MEMBERS, SUFFIX, Index, decode_name, read_lines
from ._dataset import OpenShard, ShardedDataset, digest, list_files, read_members, split_evenly, wanted_types
from ._storage import open_storage
from .volume import Volume

_FORMAT_VERSION = 1
_CHECKED_AT_START_MAX = 256  # files; every rank does this, and the others are checked when they are opened
_LINE_BYTES_MAX = 256 << 20


class _Source(NamedTuple):
    name: str
    size: int
    mtime: int
    samples: int
    fingerprint: str


class _Corpus(ShardedDataset):
    keyed_shuffle = True
    _kind_name: str
    _kind: int

    def __init__(
        self,
        path: str | os.PathLike[str],
        index: str | os.PathLike[str] | None,
        volume: Volume | None,
        read_ahead: bool,
        transform: Callable[[Any], Any] | None,
    ) -> None:
        self._storage, path = open_storage(path, volume)
        self._command = f"tfs index {shlex.quote(path)}"
        is_directory = stat.S_ISDIR(self._storage.status(path).st_mode)
        self._root, name = (path, "") if is_directory else os.path.split(path)
        self._index_storage = self._storage
        places = [os.path.join(self._root, each) for each in [f".{name}.tfs-index"] * bool(name) + [".tfs-index"]]
        if index is not None:
            self._index_storage, place = open_storage(index, volume)
            places = [place]
            self._command += f" --output {shlex.quote(place)}"
        self._sources, suffixes = self._read_manifest(places)
        if is_directory:
            self._compare_names(set(list_files(self._storage, path, suffixes)))
        else:
            self._sources = [source for source in self._sources if source.name == name]
        if not self._sources:
            raise ValueError(f"{path}: the index has no such {self._kind_name} file; run `{self._command}`")
        self._has_warned = False
        for source in self._sources[:: -(-len(self._sources) // _CHECKED_AT_START_MAX)]:
            self._compare(source, self._storage.status(self._path(source)))
        self._shards = [(each, part) for each in self._sources for part in split_evenly(each.samples, each.size)]
        super().__init__(self._storage, [len(part) for _, part in self._shards], read_ahead, transform)

    @functools.cached_property
    def identity(self) -> str:
        """A digest of the indexes, which have a checksum of each sample."""
        return digest(self._kind_name, [(each.samples, each.fingerprint) for each in self._sources])

    def _read_manifest(self, places: list[str]) -> tuple[list[_Source], tuple[str, ...]]:
        for place in places:
            self._index_directory, path = place, f"{place}/corpus.json"
            try:
                document = json.loads(self._index_storage.read_files([path])[0])
                if (version := document["version"]) == _FORMAT_VERSION:
                    rows = [row for row in document["files"] if row["kind"] == self._kind_name]
                    suffixes = map(decode_name, document["jsonl_suffixes"]) if self._kind == LINES else [".tar"]
                    return [*map(_source, rows)], tuple(suffixes)
            except FileNotFoundError:
                continue
            except (ValueError, KeyError, TypeError) as error:
                raise ValueError(f"{path} is not an index: {error!r}; run `{self._command}`") from None
            raise ValueError(f"{path} has format version {version}; use a newer trainfs package")
        raise FileNotFoundError(errno.ENOENT, f"there is no index; run `{self._command}` on a mount", places[0])

    def _path(self, source: _Source) -> str:
        return os.path.join(self._root, source.name)

    def _changed(self, name: str, how: str) -> ValueError:
        return ValueError(f"{os.path.join(self._root, name)} {how} since it was indexed; run `{self._command}`")

    def _compare_names(self, present: set[str]) -> None:
        indexed = {source.name for source in self._sources}
        if missing := indexed - present:
            raise self._changed(min(missing), "has been removed")
        if added := present - indexed:
            raise self._changed(min(added), "has been added to the corpus")

    def _compare(self, source: _Source, status: Any) -> None:
        """A copy has another time and the same content. The checksums of the samples tell the two cases apart."""
        if status.st_size != source.size:
            raise self._changed(source.name, f"has changed from {source.size} to {status.st_size} bytes")
        if status.st_mtime_ns != source.mtime and not self._has_warned:
            self._has_warned = True
            warnings.warn(str(self._changed(source.name, "has been modified or copied")), stacklevel=2)

    def _paths(self, number: int) -> list[str]:
        return [self._path(self._shards[number][0])]

    def _open_shard(self, number: int) -> OpenShard:
        source, part = self._shards[number]
        shard = OpenShard(self._paths(number), part, source.samples)
        shard.files[0] = self._storage.open(shard.paths[0])
        self._compare(source, self._storage.status(shard.files[0]))
        path, repair = f"{self._index_directory}/{source.fingerprint}{SUFFIX}", f"{self._command} --force"
        try:
            shard.index = Index.open(self._index_storage, path, repair, self._kind, source.samples, source.fingerprint)
        except FileNotFoundError:
            advice = f"the index has changed or is incomplete; run `{self._command}`, and open the dataset again"
            raise FileNotFoundError(errno.ENOENT, advice, path) from None
        return shard

    def _advice(self) -> str:
        return f"; the file has changed since it was indexed, or is corrupt; run `{self._command} --force`"


def _source(row: dict[str, Any]) -> _Source:
    fingerprint = f"{int(row['fingerprint'], 16):016x}"
    return _Source(decode_name(row["name"]), int(row["size"]), int(row["mtime"]), int(row["samples"]), fingerprint)


class JsonlDataset(_Corpus):
    """Each line of a JSONL file, or of all such files below a directory, is a sample: its parsed value.

    Run `tfs index PATH` first. `index` is the directory that was given to its --output.
    """

    _kind_name, _kind = "jsonl", LINES

    def __init__(
        self,
        path: str | os.PathLike[str],
        *,
        index: str | os.PathLike[str] | None = None,
        volume: Volume | None = None,
        read_ahead: bool = True,
        transform: Callable[[Any], Any] | None = None,
    ) -> None:
        super().__init__(path, index, volume, read_ahead, transform)

    def _read(self, places: list[tuple[OpenShard, int]]) -> list[Any]:
        rows = read_lines([(shard.index, number) for shard, number in places])
        ranges = []
        for (shard, _), (offset, _, length, _) in zip(places, rows):
            if not 0 < length <= _LINE_BYTES_MAX or offset >> 62:
                raise shard.index.corrupt()
            ranges.append((shard.files[0], offset, length))
        samples = []
        for (shard, number), (_, line, _, checksum), text in zip(places, rows, self._storage.read_ranges(ranges)):
            if zlib.crc32(text, number) != checksum:
                raise OSError(errno.EBADMSG, f"checksum mismatch in line {line}{self._advice()}", shard.paths[0])
            try:
                samples.append(json.loads(text.decode()))
            except (ValueError, RecursionError) as error:
                raise ValueError(f"{shard.paths[0]}: line {line}: cannot parse it: {error}") from None
        return samples


class TarDataset(_Corpus):
    """The samples of a WebDataset tar file, or of all below a directory: {"__key__": key, "jpg": bytes}.

    Run `tfs index PATH` first. `index` is the directory that was given to its --output. `types` limits what is read.
    """

    _kind_name, _kind = "tar", MEMBERS

    def __init__(
        self,
        path: str | os.PathLike[str],
        *,
        index: str | os.PathLike[str] | None = None,
        volume: Volume | None = None,
        types: Iterable[str] | None = None,
        read_ahead: bool = True,
        transform: Callable[[Any], Any] | None = None,
    ) -> None:
        self._types = wanted_types(types)
        super().__init__(path, index, volume, read_ahead, transform)

    def _read(self, places: list[tuple[OpenShard, int]]) -> list[Any]:
        return read_members(self._storage, places, self._types, zlib.crc32, self._advice())
