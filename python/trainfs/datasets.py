"""Datasets with random access, over packed shards and over plain files. They need no PyTorch.

A path is a trainfs:// URL, a path of `volume`, or a path of this machine. Threads can share a dataset.
"""

from __future__ import annotations

import bisect
import collections
import errno
import itertools
import json
import os
import urllib.parse
import warnings
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from ._native import raise_if_outage
from ._storage import open_storage
from .volume import Volume

_FORMAT_VERSION = 1
_OPEN_FILES_MAX = 256  # in each process
_OPEN_SHARDS_MIN, _OPEN_SHARDS_MAX = 32, 128


def _unchanged(sample: Any) -> Any:
    return sample


def _name(text: str) -> str:
    return urllib.parse.unquote(text, errors="surrogateescape") if "%" in text else text


def _decompress(codec: str, frame: bytes) -> bytes:
    try:
        if codec == "lz4":
            import lz4.frame

            return bytes(lz4.frame.decompress(frame))
        import zstandard

        return bytes(zstandard.ZstdDecompressor().decompress(frame))
    except ImportError as error:
        raise ImportError(f"these shards are compressed with {codec}: pip install lz4 zstandard") from error


def _checksum(data: bytes) -> str:
    try:
        import xxhash
    except ImportError as error:
        raise ImportError("verify=True needs the package xxhash: pip install xxhash") from error
    return str(xxhash.xxh3_64_hexdigest(data))


def _leads_to_file(entry: Any) -> bool:
    try:
        return bool(entry.is_file(follow_symlinks=True))
    except OSError as error:
        raise_if_outage(error)
        return False


class _Dataset:
    transform: Callable[[Any], Any]

    def fetch(self, indices: Sequence[int]) -> list[Any]:
        """Reads samples concurrently, and does not transform them."""
        raise NotImplementedError

    def __getitems__(self, indices: Sequence[int]) -> list[Any]:
        return [self.transform(sample) for sample in self.fetch(indices)]

    def __getitem__(self, index: int) -> Any:
        return self.__getitems__([index])[0]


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
        self.transform = transform or _unchanged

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


class _Shard(NamedTuple):
    members: list[list[Any]]  # rows of docs/formats/shards.md
    starts: list[int]  # of each sample in `members`, and the end
    tars: list[str]
    files: dict[int, Any]  # those that are open


class ShardDataset(_Dataset):
    """The samples that `tfs pack` has stored in a directory: {"__key__": key, "jpg": bytes, "txt": bytes}.

    `types` limits what is read. `verify` compares each part with the checksum in the index.
    """

    def __init__(
        self,
        directory: str | os.PathLike[str],
        *,
        volume: Volume | None = None,
        types: Iterable[str] | None = None,
        verify: bool = False,
        transform: Callable[[Any], Any] | None = None,
    ) -> None:
        self._storage, self._directory = open_storage(directory, volume)
        self._verifies = verify
        self._listed: list[dict[str, Any]] = self._document("index.json")["shards"]
        self.shard_sizes: list[int] = [shard["samples"] for shard in self._listed]
        self._starts = [0, *itertools.accumulate(self.shard_sizes)]
        types = [types] if isinstance(types, str) else types
        self._types = None if types is None else {each.lower().lstrip(".") for each in types}
        self.transform = transform or _unchanged
        self._open: collections.OrderedDict[int, _Shard] = collections.OrderedDict()

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_open": collections.OrderedDict()}

    def __len__(self) -> int:
        return self._starts[-1]

    def _document(self, name: str) -> Any:
        path = f"{self._directory}/{name}"
        try:
            document = json.loads(self._storage.read_files([path])[0])
            version = document["version"]
        except FileNotFoundError:
            raise FileNotFoundError(errno.ENOENT, "not found; has `tfs pack` finished this directory?", path) from None
        except (ValueError, KeyError, TypeError) as error:
            raise ValueError(f"{path} is not an index of `tfs pack`: {error!r}") from None
        if version != _FORMAT_VERSION:
            raise ValueError(f"{path} has format version {version}; use a newer trainfs package")
        return document

    def _shard(self, number: int) -> _Shard:
        """Takes no lock, which a forked worker could inherit in the locked state. Two threads may load one shard."""
        if (shard := self._open.get(number)) is not None:
            return shard
        listed = self._listed[number]
        index = self._document(_name(listed["index"]))
        members = index["members"]
        starts = [at for at, row in enumerate(members) if at == 0 or row[0] != members[at - 1][0]]
        if index["fingerprint"] != listed["fingerprint"] or len(starts) != listed["samples"]:
            raise ValueError(f"{self._directory}/{listed['index']} does not match index.json; see `tfs pack --verify`")
        tars = [f"{self._directory}/{_name(tar['name'])}" for tar in index["tars"]]
        shard = self._open.setdefault(number, _Shard(members, [*starts, len(members)], tars, {}))
        if len(self._open) > min(max(_OPEN_FILES_MAX // len(tars), _OPEN_SHARDS_MIN), _OPEN_SHARDS_MAX):
            self._open.popitem(last=False)
        return shard

    def fetch(self, indices: Sequence[int]) -> list[Any]:
        samples, parts, ranges = [], [], []
        for given in indices:
            index = range(len(self))[given]
            number = bisect.bisect_right(self._starts, index) - 1
            shard, position = self._shard(number), index - self._starts[number]
            rows = shard.members[shard.starts[position] : shard.starts[position + 1]]
            sample: dict[str, Any] = {"__key__": _name(rows[0][0])}
            samples.append(sample)
            for _, stored_type, tar, offset, length, _, codec, checksum, *_ in rows:
                kind = _name(stored_type).lower()
                if self._types is None or kind in self._types:
                    if tar not in shard.files:
                        shard.files.setdefault(tar, self._storage.open(shard.tars[tar]))
                    parts.append((sample, kind, codec, checksum, length, shard.tars[tar]))
                    ranges.append((shard.files[tar], offset, length))
        for (sample, kind, codec, checksum, length, path), data in zip(parts, self._storage.read_ranges(ranges)):
            if len(data) != length:
                raise OSError(errno.EIO, "the shard is shorter than its index says", path)
            sample[kind] = data if codec == "none" else _decompress(codec, data)
            if self._verifies and _checksum(sample[kind]) != checksum:
                raise OSError(errno.EBADMSG, f"checksum mismatch in {sample['__key__']}.{kind}", path)
        return samples

    def shard_nodes(self) -> list[list[str]]:
        """Returns for each shard the nodes that store more than half of it."""
        paths = [f"{self._directory}/{_name(tar)}" for shard in self._listed for tar in shard["tars"]]
        located = iter(self._storage.bytes_by_node(paths))
        homes = []
        for shard in self._listed:
            total = 0
            stored: collections.Counter[str] = collections.Counter()
            for size, by_node in itertools.islice(located, len(shard["tars"])):
                total += size
                stored.update(by_node)
            homes.append(sorted(node for node, size in stored.items() if node and 2 * size > total))
        return homes
