"""Datasets over JSONL files and tar files that `tfs index` has indexed. They are read in place."""

from __future__ import annotations

import errno
import functools
import json
import os
import warnings
import zlib
from collections.abc import Callable, Iterable
from typing import Any

from ._binary_index import LINES, MEMBERS, SUFFIX, Index, read_lines
from ._corpus_index import CorpusIndex, Source, changed
from ._dataset import OpenShard, ShardedDataset, digest, read_members, split_evenly, wanted_types
from ._sources import Paths
from .volume import Volume

_CHECKED_AT_START_MAX = 256  # files; every rank does this, and the others are checked when they are opened
_LINE_BYTES_MAX = 256 << 20


class _Corpus(ShardedDataset):
    keyed_shuffle = True
    _kind_name: str
    _kind: int

    def __init__(
        self,
        path: Paths,
        index: str | os.PathLike[str] | None,
        volume: Volume | None,
        read_ahead: bool,
        transform: Callable[[Any], Any] | None,
    ) -> None:
        found = CorpusIndex(path, index, volume, self._kind_name)
        self._storage, self._index_storage, self._command = found.storage, found.index_storage, found.command
        self._sources = found.sources()
        self._has_warned = False
        for source in self._sources[:: -(-len(self._sources) // _CHECKED_AT_START_MAX)]:
            self._compare(source, self._storage.status(source.path))
        self.total_bytes = sum(each.size for each in self._sources)
        self._shards = [(each, part) for each in self._sources for part in split_evenly(each.samples, each.size)]
        super().__init__(self._storage, [len(part) for _, part in self._shards], read_ahead, transform)

    @functools.cached_property
    def identity(self) -> str:
        """A digest of the indexes, which have a checksum of each sample."""
        return digest(self._kind_name, [(each.samples, each.fingerprint) for each in self._sources])

    def _compare(self, source: Source, status: Any) -> None:
        """A copy has another time and the same content. The checksums of the samples tell the two cases apart."""
        if status.st_size != source.size:
            raise changed(source.path, f"has changed from {source.size} to {status.st_size} bytes", self._command)
        if status.st_mtime_ns != source.mtime and not self._has_warned:
            self._has_warned = True
            warnings.warn(str(changed(source.path, "has been modified or copied", self._command)), stacklevel=2)

    def _paths(self, number: int) -> list[str]:
        return [self._shards[number][0].path]

    def _open_shard(self, number: int) -> OpenShard:
        source, part = self._shards[number]
        shard = OpenShard(self._paths(number), part)
        shard.files[0] = self._storage.open(shard.paths[0])
        self._compare(source, self._storage.status(shard.files[0]))
        path, repair = f"{source.index_directory}/{source.fingerprint}{SUFFIX}", f"{self._command} --force"
        try:
            shard.index = Index.open(self._index_storage, path, repair, self._kind, source.samples, source.fingerprint)
        except FileNotFoundError:
            advice = f"the index has changed or is incomplete; run `{self._command}`, and open the dataset again"
            raise FileNotFoundError(errno.ENOENT, advice, path) from None
        return shard

    def _advice(self) -> str:
        return f"; the file has changed since it was indexed, or is corrupt; run `{self._command} --force`"


class JsonlDataset(_Corpus):
    """Each line of JSONL files is a sample: its parsed value. `path` is a file, directory or pattern, or a list.

    Run `tfs index PATH` first. `index` is the directory that was given to its --output.
    """

    _kind_name, _kind = "jsonl", LINES

    def __init__(
        self,
        path: Paths,
        *,
        index: str | os.PathLike[str] | None = None,
        volume: Volume | None = None,
        read_ahead: bool = True,
        transform: Callable[[Any], Any] | None = None,
    ) -> None:
        super().__init__(path, index, volume, read_ahead, transform)

    def _extents(self, shard: OpenShard, first: int, last: int) -> list[tuple[int, int, int]]:
        (begin, *_), (offset, _, length, _) = read_lines([(shard.index, first), (shard.index, last)])
        return [(0, begin, offset + length)]

    def _name_in(self, shard: OpenShard, number: int) -> str:
        return f"line {read_lines([(shard.index, number)])[0][1]}"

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
    """The samples of WebDataset tar files, which are given as for JsonlDataset: {"__key__": key, "jpg": bytes}.

    Run `tfs index PATH` first. `index` is the directory that was given to its --output. `types` limits what is read.
    """

    _kind_name, _kind = "tar", MEMBERS

    def __init__(
        self,
        path: Paths,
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
