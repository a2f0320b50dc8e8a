"""Datasets with random access: packed shards, plain files, JSONL, Parquet, tar files and tokens. They need no PyTorch.

A path is a trainfs:// URL, a path of `volume`, or a path of this machine. It can be a pattern or a list.
Threads can share a dataset.
"""

from __future__ import annotations

import collections
import contextlib
import errno
import functools
import hashlib
import json
import os
import shlex
import struct
import warnings
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

from ._binary_index import MEMBERS, SUFFIX, Index, convert_json_index, decode_name, members_header
from ._corpora import JsonlDataset, TarDataset
from ._dataset import Dataset, OpenShard, ShardedDataset, digest, read_members, unchanged, wanted_types
from ._parquet import ParquetDataset
from ._shard_writer import ShardWriter
from ._sources import (
    Paths,
    absolute,
    distinct,
    expand_all,
    fixed_directory,
    holds_for_target,
    is_pattern,
    look_up,
    open_paths,
)
from ._storage import open_storage
from ._tokens import TokenDataset
from .volume import Volume

__all__ = ["FileDataset", "JsonlDataset", "ParquetDataset", "ShardDataset", "ShardWriter", "TarDataset", "TokenDataset"]

_Dataset = Dataset
_FORMAT_VERSION = 1
# Each process keeps this much of the JSON indexes that it has converted, and at least the sampler's largest window.
_CONVERTED_BYTES_MAX, _CONVERTED_SHARDS_MIN = 128 << 20, 32
_MEASURED_SHARDS_MAX = 16


def _checksum(data: bytes) -> int:
    try:
        import xxhash
    except ImportError as error:
        raise ImportError("verify=True needs the package xxhash: pip install xxhash") from error
    return int(xxhash.xxh3_64_intdigest(data))


class FileDataset(_Dataset):
    """Each file below `root` is a sample: {"__key__": its relative path, "data": its bytes}.

    The samples are sorted by path. Give `files`, relative to `root`, to spare each rank the listing.
    For patterns and lists, the keys begin below the directory that they share before any pattern.
    """

    def __init__(
        self,
        root: Paths,
        files: Iterable[str] | None = None,
        *,
        volume: Volume | None = None,
        transform: Callable[[Any], Any] | None = None,
    ) -> None:
        self._storage, names = open_paths(root, volume)
        self._root = names[0]
        if files is not None and (len(names) > 1 or is_pattern(self._storage, self._root)):
            raise ValueError("with `files`, the root must be one directory, not a pattern or a list")
        skipped: list[str] = []
        self.files = sorted(self._select(names, skipped)) if files is None else list(files)
        if skipped:
            what = f"{len(skipped)} special files and links that lead to no file, such as {skipped[0]!r}"
            warnings.warn(f"{root}: skipped {what}", stacklevel=2)
        self.transform = transform or unchanged

    @functools.cached_property
    def identity(self) -> str:
        """A digest of the relative paths, in their order."""
        names = hashlib.sha256()
        for name in self.files:
            names.update(os.fspath(name).encode("utf-8", "surrogateescape") + b"\0")
        return digest("files", names.hexdigest())

    def _select(self, names: list[str], skipped: list[str]) -> Iterable[str]:
        """Sets the root, and returns the files relative to it."""
        storage = self._storage
        if len(names) == 1 and (found := look_up(storage, names[0])) and found.is_directory:
            return self._list("", skipped)
        tops = [absolute(storage, fixed_directory(storage, name.rstrip("/"))) for name in names]
        self._root = os.path.commonpath(tops) or "."
        files: set[str] = set()
        for path, is_directory in expand_all(storage, names):
            name = os.path.relpath(path, self._root)
            files.update(self._list(f"{name}/".removeprefix("./"), skipped) if is_directory else [name])
        return files

    def _list(self, prefix: str, skipped: list[str]) -> Iterator[str]:
        for entry in self._storage.scandir(os.path.join(self._root, prefix)):
            if entry.is_dir(follow_symlinks=False):
                yield from self._list(f"{prefix}{entry.name}/", skipped)
            elif holds_for_target(entry.is_file):
                yield prefix + entry.name
            else:
                skipped.append(prefix + entry.name)

    def __len__(self) -> int:
        return len(self.files)

    def sample_name(self, index: int) -> str:
        return f"{self._root}/{self.files[index]}"

    def fetch(self, indices: Sequence[int]) -> list[Any]:
        names = [self.files[index] for index in indices]
        contents = self._storage.read_files([f"{self._root}/{name}" for name in names])
        return [{"__key__": name, "data": data} for name, data in zip(names, contents)]


class ShardDataset(ShardedDataset):
    """The samples that `tfs pack` has stored in directories: {"__key__": key, "jpg": bytes, "txt": bytes}.

    `types` limits what is read. `verify` compares each part with the checksum in the index. `index` is the directory
    that was given to `tfs index --output`. With `read_ahead`, a shard that is much in use goes into the page cache.
    """

    def __init__(
        self,
        directory: Paths,
        *,
        volume: Volume | None = None,
        types: Iterable[str] | None = None,
        verify: bool = False,
        transform: Callable[[Any], Any] | None = None,
        index: str | os.PathLike[str] | None = None,
        read_ahead: bool = True,
    ) -> None:
        self._storage, names = open_paths(directory, volume)
        directories = distinct(each for name in names for each in self._directories(name))
        if index is not None and len(directories) > 1:
            raise ValueError("index= belongs to one packed directory; leave it out, or use a dataset for each")
        self._binary = (self._storage, "") if index is None else open_storage(index, volume)
        self._verifies, self._types = verify, wanted_types(types)
        self._listed: list[dict[str, Any]] = [
            {**shard, "directory": each}
            for each in directories
            for shard in self._document(f"{each}/index.json", lambda text: [json.loads(text)])[0]["shards"]
        ]
        self._converted: collections.OrderedDict[int, Index] = collections.OrderedDict()
        super().__init__(self._storage, [shard["samples"] for shard in self._listed], read_ahead, transform)

    def __getstate__(self) -> dict[str, Any]:
        return {**super().__getstate__(), "_converted": collections.OrderedDict()}

    @functools.cached_property
    def identity(self) -> str:
        """A digest of the fingerprints of the shards."""
        return digest("shards", [(shard["samples"], shard["fingerprint"]) for shard in self._listed])

    @functools.cached_property
    def total_bytes(self) -> int:  # type: ignore[override]
        """An estimate from some of the shards."""
        size = samples = 0
        for number in range(0, len(self._listed), len(self._listed) // _MEASURED_SHARDS_MAX + 1):
            samples += self.shard_sizes[number]
            for path in self._paths(number):
                with contextlib.suppress(FileNotFoundError):  # `types` may not need it, and a read reports it
                    size += self._storage.status(path).st_size
        return size * self._starts[-1] // max(samples, 1)

    @functools.cached_property
    def shards_at_once(self) -> int | None:  # type: ignore[override]
        """Without binary indexes, each worker has to convert the index of each shard that it opens."""
        try:
            for number in {shard["directory"]: number for number, shard in enumerate(self._listed)}.values():
                self._binary[0].status(self._binary_path(number))
        except FileNotFoundError:
            return _CONVERTED_SHARDS_MIN // 2
        return None

    def _binary_path(self, number: int) -> str:
        listed = self._listed[number]
        return f"{self._binary[1] or listed['directory']}/{os.path.splitext(decode_name(listed['index']))[0]}{SUFFIX}"

    def _directories(self, name: str) -> Iterator[str]:
        if not is_pattern(self._storage, name):
            yield name
            return
        for path, is_directory in expand_all(self._storage, [name]):
            if not is_directory:
                raise NotADirectoryError(errno.ENOTDIR, "give directories of `tfs pack`, or use TarDataset", path)
            yield path

    def _document(self, path: str, parse: Callable[[str], Any]) -> Any:
        """`parse` returns a sequence that begins with the document."""
        try:
            parsed = parse(self._storage.read_files([path])[0].decode())
            version = parsed[0]["version"]
        except FileNotFoundError:
            advice = "not found; has `tfs pack` or ShardWriter.finish() finished this directory?"
            raise FileNotFoundError(errno.ENOENT, advice, path) from None
        except (ValueError, LookupError, TypeError, AttributeError, struct.error) as error:
            raise ValueError(f"{path} is not an index of `tfs pack`: {error!r}") from None
        if version != _FORMAT_VERSION:
            raise ValueError(f"{path} has format version {version}; use a newer trainfs package")
        return parsed

    def _paths(self, number: int) -> list[str]:
        listed = self._listed[number]
        return [f"{listed['directory']}/{decode_name(tar)}" for tar in listed["tars"]]

    def _open_shard(self, number: int) -> OpenShard:
        shard = OpenShard(self._paths(number), range(self._listed[number]["samples"]))
        shard.index = self._converted.get(number) or self._open_index(number)
        return shard

    def _open_index(self, number: int) -> Index:
        listed, storage = self._listed[number], self._binary[0]
        top = listed["directory"]
        name, repair = decode_name(listed["index"]), f"tfs index {shlex.quote(top)}"
        with contextlib.suppress(FileNotFoundError):
            path = self._binary_path(number)
            return Index.open(storage, path, repair, MEMBERS, listed["samples"], listed["fingerprint"])
        document, samples, body = self._document(f"{top}/{name}", convert_json_index)
        if document.get("fingerprint") != listed["fingerprint"] or samples != listed["samples"]:
            raise ValueError(f"{top}/{listed['index']} does not match index.json; see `tfs pack --verify`")
        data = members_header(samples, listed["fingerprint"]) + body
        index = self._converted[number] = Index(storage, f"{top}/{name}", repair, len(data), data)
        excess = sum(each.size for each in list(self._converted.values())) - _CONVERTED_BYTES_MAX
        while excess > 0 and len(self._converted) > _CONVERTED_SHARDS_MIN:
            excess -= self._converted.popitem(last=False)[1].size
        return index

    def _read(self, places: list[tuple[OpenShard, int]]) -> list[Any]:
        return read_members(self._storage, places, self._types, _checksum if self._verifies else None)
