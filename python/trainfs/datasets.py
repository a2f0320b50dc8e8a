"""Datasets with random access: packed shards, plain files, JSONL, tar files and tokens. They need no PyTorch.

A path is a trainfs:// URL, a path of `volume`, or a path of this machine. Threads can share a dataset.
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
from ._native import raise_if_outage
from ._shard_writer import ShardWriter
from ._storage import open_storage
from ._tokens import TokenDataset
from .volume import Volume

__all__ = ["FileDataset", "JsonlDataset", "ShardDataset", "ShardWriter", "TarDataset", "TokenDataset"]

_Dataset = Dataset
_FORMAT_VERSION = 1
# Each process keeps this much of the JSON indexes that it has converted, and at least the sampler's largest window.
_CONVERTED_BYTES_MAX, _CONVERTED_SHARDS_MIN = 128 << 20, 32


def _checksum(data: bytes) -> int:
    try:
        import xxhash
    except ImportError as error:
        raise ImportError("verify=True needs the package xxhash: pip install xxhash") from error
    return int(xxhash.xxh3_64_intdigest(data))


def _leads_to_file(entry: Any) -> bool:
    try:
        return bool(entry.is_file(follow_symlinks=True))
    except OSError as error:
        raise_if_outage(error)
        return False


class FileDataset(_Dataset):
    """Each file below `root` is a sample: {"__key__": its relative path, "data": its bytes}.

    The samples are sorted by path. Give `files`, relative to `root`, to spare each rank the listing.
    """

    def __init__(
        self,
        root: str | os.PathLike[str],
        files: Iterable[str] | None = None,
        *,
        volume: Volume | None = None,
        transform: Callable[[Any], Any] | None = None,
    ) -> None:
        self._storage, self._root = open_storage(root, volume)
        skipped: list[str] = []
        self.files = sorted(self._list("", skipped)) if files is None else list(files)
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

    def _list(self, prefix: str, skipped: list[str]) -> Iterator[str]:
        for entry in self._storage.scandir(os.path.join(self._root, prefix)):
            if entry.is_dir(follow_symlinks=False):
                yield from self._list(f"{prefix}{entry.name}/", skipped)
            elif _leads_to_file(entry):
                yield prefix + entry.name
            else:
                skipped.append(prefix + entry.name)

    def __len__(self) -> int:
        return len(self.files)

    def fetch(self, indices: Sequence[int]) -> list[Any]:
        names = [self.files[index] for index in indices]
        contents = self._storage.read_files([f"{self._root}/{name}" for name in names])
        return [{"__key__": name, "data": data} for name, data in zip(names, contents)]


class ShardDataset(ShardedDataset):
    """The samples that `tfs pack` has stored in a directory: {"__key__": key, "jpg": bytes, "txt": bytes}.

    `types` limits what is read. `verify` compares each part with the checksum in the index. `index` is the directory
    that was given to `tfs index --output`. With `read_ahead`, a shard that is much in use goes into the page cache.
    """

    def __init__(
        self,
        directory: str | os.PathLike[str],
        *,
        volume: Volume | None = None,
        types: Iterable[str] | None = None,
        verify: bool = False,
        transform: Callable[[Any], Any] | None = None,
        index: str | os.PathLike[str] | None = None,
        read_ahead: bool = True,
    ) -> None:
        self._storage, self._directory = open_storage(directory, volume)
        self._binary = (self._storage, self._directory) if index is None else open_storage(index, volume)
        self._verifies, self._types = verify, wanted_types(types)
        self._listed: list[dict[str, Any]] = self._document("index.json", lambda text: [json.loads(text)])[0]["shards"]
        self._converted: collections.OrderedDict[int, Index] = collections.OrderedDict()
        super().__init__(self._storage, [shard["samples"] for shard in self._listed], read_ahead, transform)

    def __getstate__(self) -> dict[str, Any]:
        return {**super().__getstate__(), "_converted": collections.OrderedDict()}

    @functools.cached_property
    def identity(self) -> str:
        """A digest of the fingerprints of the shards."""
        return digest("shards", [(shard["samples"], shard["fingerprint"]) for shard in self._listed])

    def _document(self, name: str, parse: Callable[[str], Any]) -> Any:
        """`parse` returns a sequence that begins with the document."""
        path = f"{self._directory}/{name}"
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
        return [f"{self._directory}/{decode_name(tar)}" for tar in self._listed[number]["tars"]]

    def _open_shard(self, number: int) -> OpenShard:
        samples = self._listed[number]["samples"]
        shard = OpenShard(self._paths(number), range(samples), samples)
        shard.index = self._converted.get(number) or self._open_index(number)
        return shard

    def _open_index(self, number: int) -> Index:
        listed, (storage, directory) = self._listed[number], self._binary
        name, repair = decode_name(listed["index"]), f"tfs index {shlex.quote(self._directory)}"
        with contextlib.suppress(FileNotFoundError):
            path = f"{directory}/{os.path.splitext(name)[0]}{SUFFIX}"
            return Index.open(storage, path, repair, MEMBERS, listed["samples"], listed["fingerprint"])
        document, samples, body = self._document(name, convert_json_index)
        if document.get("fingerprint") != listed["fingerprint"] or samples != listed["samples"]:
            raise ValueError(f"{self._directory}/{listed['index']} does not match index.json; see `tfs pack --verify`")
        data = members_header(samples, listed["fingerprint"]) + body
        index = self._converted[number] = Index(storage, f"{self._directory}/{name}", repair, len(data), data)
        excess = sum(each.size for each in list(self._converted.values())) - _CONVERTED_BYTES_MAX
        while excess > 0 and len(self._converted) > _CONVERTED_SHARDS_MIN:
            excess -= self._converted.popitem(last=False)[1].size
        return index

    def _read(self, places: list[tuple[OpenShard, int]]) -> list[Any]:
        return read_members(self._storage, places, self._types, _checksum if self._verifies else None)
