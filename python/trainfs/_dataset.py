"""What the datasets have in common: PyTorch's conventions, and samples that are stored in large shards."""

from __future__ import annotations

import bisect
import collections
import contextlib
import errno
import hashlib
import itertools
import json
import math
import operator
import resource
import threading
import weakref
import zlib
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from ._binary_index import CODECS, MEMBER, RECORD, Index, read_record, read_records
from ._read_ahead import SAMPLE_BYTES_MAX, Job, ShardUse, background, reads_are_due, steps_of
from ._storage import MountStorage, Storage

SHARD_BYTES = 256 << 20  # larger files of a corpus count as several shards
_OPEN_FILES_MAX = 8192  # of all datasets in a process, however high its limit is
_OPEN_SHARDS_MAX = 2048  # of one dataset
_COPIED_INDEXES_MAX = 128  # of one dataset; this bounds the memory for those that are not mapped
_CALL_SHARE = 8  # one call of fetch() holds at most this fraction of the budget, even if those shards are evicted
_PAGE_BYTES = 4096

_calls = threading.local()
# An entry for each file of the shards that the process has opened last: its dataset's open shards, and its number.
_open_files: collections.deque[tuple[weakref.ref[Any], int]] = collections.deque()


def _file_budget() -> int:
    return min(resource.getrlimit(resource.RLIMIT_NOFILE)[0] // 2, _OPEN_FILES_MAX)


def raise_file_limit() -> None:
    """The usual soft limit of 1,024 is too low for a window with blocks of as many shards."""
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft < (wanted := min(hard, 2 * _OPEN_FILES_MAX)):
        with contextlib.suppress(OSError, ValueError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))


def _charge_files(shards: dict[int, OpenShard], number: int, files: int) -> None:
    """Closes the oldest shards of any dataset, until the process is within its budget."""
    _open_files.extend([(weakref.ref(shards), number)] * files)
    if len(_open_files) > _file_budget():
        raise_file_limit()
    budget = _file_budget()
    with contextlib.suppress(IndexError):  # other threads have emptied it
        while len(_open_files) > budget:
            owner, oldest = _open_files.popleft()
            (owner() or {}).pop(oldest, None)


def unchanged(sample: Any) -> Any:
    return sample


def digest(*parts: Any) -> str:
    return hashlib.sha256(json.dumps(parts).encode()).hexdigest()[:32]


class Dataset:
    keyed_shuffle = False  # whether the sampler uses the keyed shuffle by default
    transform: Callable[[Any], Any]

    def fetch(self, indices: Sequence[int]) -> list[Any]:
        """Reads samples concurrently, and does not transform them."""
        raise NotImplementedError

    def __getitems__(self, indices: Sequence[int]) -> list[Any]:
        """PyTorch prefers this method, so it must not bypass the __getitem__ of a subclass."""
        own = type(self)
        has_only_getitem = own.__getitem__ is not Dataset.__getitem__ and own.__getitems__ is Dataset.__getitems__
        outer = getattr(_calls, "dataset", None)
        if not has_only_getitem or outer is self:  # that __getitem__ may call this method
            return [self.transform(sample) for sample in self.fetch(indices)]
        _calls.dataset = self
        try:
            return [self[index] for index in indices]
        finally:
            _calls.dataset = outer

    def __getitem__(self, index: int) -> Any:
        if type(self).__getitem__ is Dataset.__getitem__:
            return self.__getitems__([index])[0]
        return self.transform(self.fetch([index])[0])


def split_evenly(samples: int, size: int) -> list[range]:
    """Returns the samples of each shard of a file with `size` bytes."""
    count = min(max(-(-size // SHARD_BYTES), 1), samples)
    return [range(samples * at // count, samples * (at + 1) // count) for at in range(count)]


class OpenShard:
    """The samples `numbers` of these files."""

    index: Index  # token files have none

    def __init__(self, paths: list[str], numbers: range) -> None:
        self.paths, self.numbers = paths, numbers
        self.files: dict[int, Any] = {}  # those that are open
        self.use = ShardUse(len(numbers))
        self.is_shuffled = False

    def file(self, storage: Storage, number: int) -> Any:
        if (file := self.files.get(number)) is None:
            file = self.files.setdefault(number, storage.open(self.paths[number]))
        if self.is_shuffled:
            storage.expect_random_reads(file)
        return file

    @property
    def files_max(self) -> int:
        """A mapped index also takes a file descriptor."""
        return len(self.paths) + hasattr(self, "index")


class ShardedDataset(Dataset):
    total_bytes: int
    shards_at_once: int | None = None  # if open shards are costly: how many the sampler should mix
    _types: set[str] | None = None
    _has_windows = False  # whether a sampler says what to read ahead

    def __init__(
        self, storage: Storage, sizes: list[int], read_ahead: bool, transform: Callable[[Any], Any] | None
    ) -> None:
        self._storage, self._reads_ahead = storage, read_ahead and isinstance(storage, MountStorage)
        self.shard_sizes: list[int] = sizes
        self._starts = [0, *itertools.accumulate(sizes)]
        self.transform = transform or unchanged
        self._open: collections.OrderedDict[int, OpenShard] = collections.OrderedDict()

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_open": collections.OrderedDict()}

    def __len__(self) -> int:
        return self._starts[-1]

    def _open_shard(self, number: int) -> OpenShard:
        raise NotImplementedError

    def _paths(self, number: int) -> list[str]:
        raise NotImplementedError

    def _read(self, places: list[tuple[OpenShard, int]]) -> list[Any]:
        """Each place has the number of a sample in the files of its shard."""
        raise NotImplementedError

    def _shard(self, number: int) -> OpenShard:
        """Takes no lock, which a forked worker could inherit in the locked state. Two threads may open one shard."""
        if (shard := self._open.get(number)) is not None:
            return shard
        if isinstance(self._storage, MountStorage):
            with contextlib.suppress(OSError):  # It looks at other shards, whose reads report their own errors.
                self._storage.expect_dataset(self.total_bytes)
        shard = self._open.setdefault(number, self._open_shard(number))
        _charge_files(self._open, number, shard.files_max)
        shard.is_shuffled = self._has_windows
        for each in list(shard.files):
            shard.file(self._storage, each)
        if len(self._open) > (_COPIED_INDEXES_MAX if self.shards_at_once else _OPEN_SHARDS_MAX):
            with contextlib.suppress(KeyError):
                self._open.popitem(last=False)
        return shard

    @reads_are_due()
    def fetch(self, indices: Sequence[int]) -> list[Any]:
        starts, total = self._starts, self._starts[-1]
        samples: list[Any] = []
        places: list[tuple[OpenShard, int]] = []
        wanted: dict[int, tuple[OpenShard, int, list[int]]] = {}  # shard, shift of its indices, samples
        begin = end = 0  # of the shard of the previous sample
        held, held_max = 0, max(_file_budget() // max(_CALL_SHARE, 2 * threading.active_count()), 1)  # files
        for index in map(operator.index, indices):
            if not begin <= index < end:
                if not -total <= index < total:
                    raise IndexError(f"there is no sample {index} in a dataset of {total} samples")
                index %= total
                number = bisect.bisect_right(starts, index) - 1
                begin, end = starts[number], starts[number + 1]
                if number not in wanted:
                    if held >= held_max:
                        samples += self._read_and_prepare(places, wanted.values())
                        places, wanted, held = [], {}, 0
                    shard = self._shard(number)
                    held += shard.files_max
                    wanted[number] = shard, shard.numbers.start - begin, []
                shard, shift, numbers = wanted[number]
            index += shift
            numbers.append(index)
            places.append((shard, index))
        return samples + self._read_and_prepare(places, wanted.values())

    def _read_and_prepare(
        self, places: list[tuple[OpenShard, int]], wanted: Iterable[tuple[OpenShard, int, list[int]]]
    ) -> list[Any]:
        for shard, _, numbers in () if self._has_windows and self._reads_ahead else wanted:
            if shard.use.becomes_busy(numbers):
                if hasattr(shard, "index") and len(self._open) <= _COPIED_INDEXES_MAX:
                    shard.index.copy_if_small()
                if self._reads_ahead:
                    with contextlib.suppress(OSError, ValueError):  # The read of a sample reports its own error.
                        shard.use.job = background.start(self._steps(shard, shard.use.first, shard.use.last))
        return self._read(places)

    def expect_windows(self, window_bytes: float) -> bool:
        """A sampler shuffles within that many bytes; 0 if it cannot tell. Returns whether it should read ahead."""
        self._has_windows = 0 < window_bytes < math.inf
        is_wanted = self._has_windows and self._reads_ahead
        return is_wanted and (self._types is not None or self.total_bytes <= SAMPLE_BYTES_MAX * len(self))

    def read_ahead_steps(self, samples: range) -> Job:
        while samples:
            number = bisect.bisect_right(self._starts, samples.start) - 1
            shard, start = self._shard(number), samples.start - self._starts[number]
            numbers = shard.numbers[start : start + len(samples)]
            yield from self._steps(shard, numbers[0], numbers[-1])
            samples = samples[len(numbers) :]

    def _steps(self, shard: OpenShard, first: int, last: int) -> Job:
        extents = [
            (shard.file(self._storage, number), begin, end)
            for number, begin, end in self._extents(shard, first, last)
            if end - begin <= SAMPLE_BYTES_MAX * (last + 1 - first)
        ]
        return steps_of(self._storage, extents)

    def _extents(self, shard: OpenShard, first: int, last: int) -> list[tuple[int, int, int]]:
        """Returns where these samples begin and end in each file that consists mostly of the wanted types."""
        bounds: dict[int, list[int]] = {}
        surplus: collections.Counter[int] = collections.Counter()
        for number in first, last:
            for kind, tar, offset, length in read_record(shard.index, number)[1]:
                bounds.setdefault(tar, []).extend((offset, offset + length))
                surplus[tar] += length + _PAGE_BYTES if self._types is None or kind in self._types else -length
        return [(tar, min(each), max(each)) for tar, each in bounds.items() if surplus[tar] > 0]

    def sample_name(self, index: int) -> str:
        number = bisect.bisect_right(self._starts, index) - 1
        with contextlib.suppress(OSError, ValueError):
            shard = self._shard(number)
            return f"{shard.paths[0]}: {self._name_in(shard, shard.numbers[index - self._starts[number]])}"
        return self._paths(number)[0]

    def _name_in(self, shard: OpenShard, number: int) -> str:
        return repr(read_record(shard.index, number)[0])

    def shard_nodes(self) -> list[list[str]]:
        return nodes_of(self._storage, [self._paths(number) for number in range(len(self.shard_sizes))])


def nodes_of(storage: Storage, groups: list[list[str]]) -> list[list[str]]:
    """Returns for each group of files the nodes that store more than half of it."""
    paths = list(dict.fromkeys(itertools.chain.from_iterable(groups)))
    located = dict(zip(paths, storage.bytes_by_node(paths)))
    homes = []
    for group in groups:
        total = 0
        stored: collections.Counter[str] = collections.Counter()
        for size, by_node in map(located.__getitem__, group):
            total += size
            stored.update(by_node)
        homes.append(sorted(node for node, size in stored.items() if node and 2 * size > total))
    return homes


def wanted_types(types: Iterable[str] | None) -> set[str] | None:
    types = [types] if isinstance(types, str) else types
    return None if types is None else {each.lower().lstrip(".") for each in types}


def _decompress(codec: str, frame: bytes) -> bytes:
    try:
        if codec == "lz4":
            import lz4.frame

            return bytes(lz4.frame.decompress(frame))
        import zstandard

        return bytes(zstandard.ZstdDecompressor().decompress(frame))
    except ImportError as error:
        raise ImportError(f"these shards are compressed with {codec}: pip install lz4 zstandard") from error


def read_members(
    storage: Storage,
    places: list[tuple[OpenShard, int]],
    types: set[str] | None,
    checksum_of: Callable[[bytes], int] | None,
    advice: str = "",
) -> list[Any]:
    """Reads samples that consist of the members of tar files. Its loops set the speed for small samples."""
    samples, parts, ranges = [], [], []
    record_at, member_at, key_at, member_bytes = RECORD.unpack_from, MEMBER.unpack_from, RECORD.size, MEMBER.size
    kinds: dict[bytes, str] = {}
    for (shard, number), record in zip(places, read_records([(shard.index, number) for shard, number in places])):
        checksum, count, at = record_at(record)
        if zlib.crc32(record[4:], number) != checksum:
            raise shard.index.corrupt()
        at += key_at
        sample: dict[str, Any] = {"__key__": record[key_at:at].decode("utf-8", "surrogateescape")}
        samples.append(sample)
        while count:
            count -= 1
            offset, length, checksum, tar, codec, type_length = member_at(record, at)
            at += member_bytes + type_length
            if (kind := kinds.get(stored := record[at - type_length : at])) is None:
                kind = kinds[stored] = stored.decode("utf-8", "surrogateescape").lower()
            if types is None or kind in types:
                if (file := shard.files.get(tar)) is None:
                    file = shard.file(storage, tar)
                parts.append((sample, kind, codec, checksum, length, file))
                ranges.append((file, offset, length))
    for (sample, kind, codec, checksum, length, file), data in zip(parts, storage.read_ranges(ranges)):
        if len(data) != length:
            raise OSError(errno.EIO, f"the shard is shorter than its index says{advice}", file.name)
        sample[kind] = _decompress(CODECS[codec], data) if codec else data
        if checksum_of and checksum_of(sample[kind]) != checksum:
            raise OSError(errno.EBADMSG, f"checksum mismatch in {sample['__key__']}.{kind}{advice}", file.name)
    return samples
