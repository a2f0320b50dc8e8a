"""A dataset over Parquet files, which are read in place. See docs/users/parquet.md."""

from __future__ import annotations

import array
import bisect
import collections
import contextlib
import functools
import itertools
import operator
import os
import warnings
from collections.abc import Callable, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING, Any

from ._dataset import Dataset, digest, nodes_of, raise_file_limit, unchanged
from ._parquet_cache import Limits, SharedCache
from ._parquet_files import choose_files
from ._sources import Paths
from .volume import Volume

if TYPE_CHECKING:
    from ._parquet_format import Source, Summary
    from ._parquet_rows import Records

_FOOTER_THREADS, _FOOTERS_AT_ONCE = 16, 256
_DEFAULT_WINDOW_BYTES = 1 << 30  # until a sampler names its own
# The cache holds the current window, the next one, and a reserve for workers that lag. It counts rows, as windows do.
_WINDOWS, _RESERVE = 2.5, 0.2
_CACHE_BYTES_MIN = 64 << 20  # the prefetched batches can span many small windows
_EXCESS, _EXCESS_BYTES = 2, 1 << 30  # the factor and the bytes by which the rows may exceed their estimated size
_WASTE_MAX = 16  # rows that a process may decode for each that it returns, without a warning
_CACHES_WITHIN_USUAL_LIMIT = 64  # each has three file descriptors

_caches = itertools.count()


class _Schema:
    """Checks that all files have the chosen columns, with the same kinds of values."""

    def __init__(self, columns: list[str] | None) -> None:
        self.columns, self._wants_all = columns or [], columns is None
        self._first_path = ""
        self._previous: Any = None
        self._kinds: dict[str, tuple[str, str]] = {}  # with the first file that has the field

    def add(self, path: str, schema: Any, partition: dict[str, Any]) -> None:
        from ._parquet_format import value_kinds

        if self._previous == (schema, partition.keys()):
            return
        self._previous = schema, partition.keys()
        names = collections.Counter(schema.names + [key for key in partition if key not in schema.names])
        if self._wants_all and not self._first_path:
            self.columns, self._first_path = list(names), path
        advice = "choose other columns with columns=, or other files"
        if self._wants_all and (different := names.keys() ^ set(self.columns)):
            raise ValueError(f"only one of {self._first_path} and {path} has the column {min(different)!r}; {advice}")
        for name in self.columns:
            if names[name] != 1:
                count = "more than one" if names[name] else "no"
                raise ValueError(f"{path} has {count} column {name!r} among {list(names)}; {advice}")
            if schema.get_field_index(name) < 0:
                continue
            for field, kind in value_kinds(name, schema.field(name).type):
                expected, other = self._kinds.setdefault(field, (kind, path))
                if kind != expected:
                    raise ValueError(f"column {field} has type {expected} in {other}, but {kind} in {path}; {advice}")


class ParquetDataset(Dataset):
    """Each row of Parquet files is a sample: a dict of Python values.

    `path` is a file, a directory, a pattern or a list of them. `columns` limits what is read. `split` and `config`
    choose a part of a dataset from the Hugging Face hub.
    """

    keyed_shuffle = True
    whole_shards = True  # a shard is a row group, which can only be decoded as a whole

    def __init__(
        self,
        path: Paths,
        *,
        columns: Iterable[str] | None = None,
        split: str | None = None,
        config: str | None = None,
        volume: Volume | None = None,
        read_ahead: bool = True,
        transform: Callable[[Any], Any] | None = None,
    ) -> None:
        from ._parquet_format import Reader

        wanted = None if columns is None else list(dict.fromkeys([columns] if isinstance(columns, str) else columns))
        if wanted == []:
            raise ValueError("columns is empty; name at least one column, or pass None for all")
        self._storage, self.files, self._partitions = choose_files(path, volume, split, config)
        self._reads_ahead, self.transform = read_ahead, transform or unchanged
        self._sources: list[Source] = []
        self.shard_sizes: list[int] = []
        self._file_of, self._number_in_file = array.array("I"), array.array("I")  # for each row group
        self.total_bytes = self._group_bytes_max = 0
        schema = _Schema(wanted)
        for file, summary in enumerate(self._summaries(wanted)):
            self._sources.append(summary.source)
            if summary.groups:
                schema.add(summary.source.path, summary.schema, self._partitions[file])
            for number, rows, size in summary.groups:
                self._file_of.append(file)
                self._number_in_file.append(number)
                self.shard_sizes.append(rows)
                self.total_bytes += max(size, rows)
                self._group_bytes_max = max(self._group_bytes_max, size)
        if not self.shard_sizes:
            raise ValueError(f"no Parquet file of the dataset has a row; the first of them is {self.files[0]}")
        self.columns = schema.columns
        self._starts = array.array("q", itertools.accumulate(self.shard_sizes, initial=0))
        self._reader = Reader(self._storage, self.columns)
        self._has_warned = False
        self._create_cache()

    def _summaries(self, columns: list[str] | None) -> Iterator[Summary]:
        from ._parquet_format import summarize

        read = functools.partial(summarize, self._storage, columns)
        with ThreadPoolExecutor(_FOOTER_THREADS) as pool:
            for at in range(0, len(self.files), _FOOTERS_AT_ONCE):
                yield from pool.map(read, self.files[at : at + _FOOTERS_AT_ONCE])

    def _create_cache(self) -> None:
        if next(_caches) == _CACHES_WITHIN_USUAL_LIMIT:
            raise_file_limit()
        self._cache = SharedCache(len(self.shard_sizes), self._limits(_DEFAULT_WINDOW_BYTES))
        self._owner_pid, self._window_bytes = os.getpid(), 0.0
        self._records: Records | None = None
        self._wasted_rows = 0

    def __getstate__(self) -> dict[str, Any]:
        return {**self.__dict__, "_records": None}

    def __len__(self) -> int:
        return self._starts[-1]

    @functools.cached_property
    def identity(self) -> str:
        """A digest of the footers, and of the columns, whose size decides the windows of the order."""
        return digest("parquet", sorted(self.columns), [each.fingerprint for each in self._sources], self._partitions)

    def shard_nodes(self) -> list[list[str]]:
        """Returns for each row group the nodes that store more than half of its file."""
        nodes = nodes_of(self._storage, [[path] for path in self.files])
        return [nodes[file] for file in self._file_of]

    def sample_name(self, index: int) -> str:
        [group], [row] = self._places([index])
        file = self._file_of[group]
        first_group = bisect.bisect_left(self._file_of, file)
        return f"{self.files[file]}: row {self._starts[group] - self._starts[first_group] + row}"

    def _limits(self, window_bytes: float) -> Limits:
        window_bytes = min(window_bytes, self.total_bytes)
        rows = _WINDOWS * (len(self) * window_bytes / self.total_bytes + max(self.shard_sizes))
        size = _EXCESS * _WINDOWS * (window_bytes + self._group_bytes_max) + _EXCESS_BYTES
        memory = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE")
        return Limits(int(rows), _CACHE_BYTES_MIN, min(int(size), memory // 2))

    def expect_windows(self, window_bytes: float) -> bool:
        """Sizes the cache for the largest window of any sampler. Returns whether the sampler should read ahead."""
        if self._owner_pid != os.getpid():  # ranks that inherit one dataset have different windows
            self._create_cache()
        self._window_bytes = max(self._window_bytes, window_bytes)
        self._cache.set_limits(self._limits(self._window_bytes))
        return self._reads_ahead

    def read_ahead_steps(self, samples: range) -> Iterator[int]:
        """Each step brings one row group into the cache, and yields the number of bytes that it has read."""
        if not samples:
            return
        (first, last), _ = self._places([samples[0], samples[-1]])
        for group in range(first, last + 1):
            read_bytes = 0
            # fetch() reports an error, with the batch that needs the row group.
            with contextlib.suppress(OSError, ValueError), self._cache.claim(group, wait=False) as is_claimed:
                if is_claimed and not self._retain(group):
                    read_bytes = self._load(group)
            yield read_bytes

    def _retain(self, group: int) -> bool:
        """Returns whether the row group is cached. It renews one that could be evicted before its window ends."""
        cache = self._cache
        with cache.reading():
            if not (offset := cache.find(group)):
                return False
            all_fit = len(self) <= cache.limits.rows or self.total_bytes <= cache.limits.bytes_min
            if all_fit or cache.rows_since(offset) <= _RESERVE * cache.limits.rows:
                return True
            record = cache.copy(offset)
        cache.append(group, self.shard_sizes[group], [record])
        return True

    def _load(self, group: int) -> int:
        source, rows = self._sources[self._file_of[group]], self.shard_sizes[group]
        pieces, read_bytes = self._reader.decode(source, self._number_in_file[group], rows)
        self._cache.append(group, rows, pieces)
        return read_bytes

    def _places(self, indices: Sequence[int]) -> tuple[Any, Any]:
        """Returns arrays with the row group of each sample, and with its row there."""
        import numpy

        starts, total = numpy.frombuffer(self._starts, "int64"), self._starts[-1]
        numbers = numpy.fromiter(map(operator.index, indices), "int64", len(indices))
        if len(outside := numbers[(numbers < -total) | (numbers >= total)]):
            raise IndexError(f"there is no sample {outside[0]} in a dataset of {total} samples")
        numbers %= total
        groups = starts.searchsorted(numbers, "right") - 1
        return groups, numbers - starts[groups]

    def fetch(self, indices: Sequence[int]) -> list[Any]:
        """It first skips the row groups that other threads are decoding, so that all workers share that work."""
        import numpy

        groups, rows = self._places(indices)
        self._wasted_rows = max(self._wasted_rows - _WASTE_MAX * len(rows), 0)
        samples: dict[int, Any] = {}
        positions, wait = numpy.arange(len(rows)), False
        while True:
            is_cached, found = self._read_cached(groups, rows)
            if len(found) == len(indices):
                return found
            samples.update(zip(positions[is_cached].tolist(), found))
            if len(samples) == len(indices):
                return [samples[position] for position in range(len(samples))]
            groups, rows, positions = (each[~is_cached] for each in (groups, rows, positions))
            wait = not self._load_some(dict.fromkeys(groups.tolist()), wait)

    def _read_cached(self, groups: Any, rows: Any) -> tuple[Any, list[Any]]:
        """Returns which of the samples are cached, and those samples."""
        import numpy

        from ._parquet_rows import ConversionError, Records

        def partition_value(position: int, name: str) -> Any:
            return self._partitions[self._file_of[groups[position]]][name]

        with self._cache.reading() as tail:
            offsets = numpy.frombuffer(self._cache.offsets, "int64")[groups]
            is_cached = offsets > tail
            groups, rows = groups[is_cached], rows[is_cached]
            memory, base = self._cache.mapping()
            if (records := self._records) is None or records.memory is not memory:
                records = self._records = Records(memory, self.columns)
            try:
                return is_cached, records.read(offsets[is_cached] - base, rows, partition_value)
            except ConversionError as error:
                position, reason = error.args
                where = self.sample_name(self._starts[groups[position]] + rows[position])
                raise ValueError(f"{where}: {reason}; fix the file, or leave the column out") from None

    def _load_some(self, groups: Iterable[int], wait: bool) -> bool:
        """Returns whether it has loaded any. It stops after one if the next could evict that before it is read."""
        has_loaded = False
        for group in itertools.filterfalse(self._cache.find, groups):
            with self._cache.claim(group, wait) as is_claimed:
                if not is_claimed or self._cache.find(group):
                    continue
                self._load(group)
            has_loaded = True
            if self._cache.has_evicted:
                self._warn_of_thrashing(group)
                break
        return has_loaded

    def _warn_of_thrashing(self, group: int) -> None:
        if self._has_warned:
            return
        self._wasted_rows += self.shard_sizes[group]
        with self._cache.reading():
            if self._wasted_rows <= 2 * self._cache.rows_since():
                return
        self._has_warned = True
        warnings.warn(
            f"the dataset of {self.files[0]} is slow: it decodes whole row groups for a few rows each, because the "
            "order spans more of them than its cache holds; use trainfs.torch.Sampler, or give it a smaller window, "
            "and sort the indices of a Subset",
            stacklevel=2,
        )
