"""Reads Parquet footers and row groups from a Storage with pyarrow."""

from __future__ import annotations

import atexit
import collections
import contextlib
import errno
import hashlib
import io
import os
import threading
import warnings
from collections.abc import Iterator, Sequence
from typing import Any, NamedTuple

from ._storage import Storage

try:
    import pyarrow
    import pyarrow.parquet

    from ._parquet_rows import STRING_KINDS, encode
except ImportError as error:
    raise ImportError("ParquetDataset needs pyarrow and NumPy: pip install 'trainfs[parquet]'") from error
if int(pyarrow.__version__.split(".")[0]) < 15:
    raise ImportError(f"ParquetDataset needs pyarrow 15, not {pyarrow.__version__}: pip install 'trainfs[parquet]'")

_MAGIC, _ENCRYPTED_MAGIC, _TRAILER_BYTES = b"PAR1", b"PARE", 8
_FIRST_READ_BYTES = 16 << 10
_FOOTER_BYTES_MAX = 256 << 20
_CACHED_FOOTER_BYTES_MAX = 32 << 20  # as stored, for one dataset in one process
_BATCH_BYTES = 512 << 20  # an Arrow array holds at most 2 GiB of strings
_PAGE_HEADER_BYTES = 16 << 10  # with the statistics of long strings
_VALUE_BYTES = {"BOOLEAN": 1, "INT32": 4, "FLOAT": 4, "INT64": 8, "DOUBLE": 8, "INT96": 8}


class _Decoder:
    """Lets one thread of a process decode at a time, and none while the process forks or exits.

    A child would inherit pyarrow's locks, and a daemon thread that ends inside pyarrow aborts the process.
    """

    def __init__(self) -> None:
        self._reset()
        atexit.register(self._stop)
        os.register_at_fork(
            before=lambda: self._lock.acquire(),
            after_in_parent=lambda: self._lock.release(),
            after_in_child=self._reset,
        )

    def _reset(self) -> None:
        self._lock, self._is_exiting = threading.RLock(), False

    def _stop(self) -> None:
        with self._lock:
            self._is_exiting = True

    @contextlib.contextmanager
    def running(self, path: str, part: str) -> Iterator[None]:
        with self._lock:
            if self._is_exiting and threading.current_thread().daemon:
                raise OSError(errno.ECANCELED, "the process is exiting", path)
            try:
                yield
            except (pyarrow.ArrowException, OSError, UnicodeError) as error:
                if isinstance(error, MemoryError) or getattr(error, "errno", None):
                    raise
                message = f"cannot decode {part}: {str(error).strip()}; download or write the file again"
                raise OSError(errno.EBADMSG, message, path) from None


_decoder = _Decoder()


class Source(NamedTuple):
    """A file as it was when the dataset was opened."""

    path: str
    size: int
    mtime: int
    fingerprint: str  # of the footer


class Summary(NamedTuple):
    source: Source
    schema: Any
    groups: list[tuple[int, int, int]]  # number, rows and decoded bytes of each row group that has rows


def _read_footer(storage: Storage, file: Any, path: str, size: int) -> bytes:
    def last(count: int) -> bytes:
        return storage.read_ranges([(file, size - count, count)])[0]

    data = last(min(size, _FIRST_READ_BYTES))
    length = int.from_bytes(data[-_TRAILER_BYTES : -len(_MAGIC)], "little") + _TRAILER_BYTES
    if data.startswith(b"version https://git-lfs"):
        raise ValueError(f"{path} is a Git LFS pointer without the data; run `git lfs pull`")
    if data.endswith(_ENCRYPTED_MAGIC):
        raise ValueError(f"{path} is encrypted; write a decrypted copy")
    if not data.endswith(_MAGIC) or length + len(_MAGIC) > size:
        problem = "is truncated or is not a Parquet file" if size else "is empty"
        raise ValueError(f"{path} {problem}; download or write it again, or remove it")
    if length > _FOOTER_BYTES_MAX:
        raise ValueError(f"{path} has a footer of {length} bytes, and the limit is {_FOOTER_BYTES_MAX}; split the file")
    return data[-length:] if length <= len(data) else last(length)


def _fingerprint(footer: bytes) -> str:
    return hashlib.sha256(footer).hexdigest()[:32]


class _Footer:
    def __init__(self, data: bytes, columns: Sequence[str] | None) -> None:
        file = pyarrow.parquet.ParquetFile(pyarrow.BufferReader(_MAGIC + data))
        self.size, self.metadata, self.schema = len(data), file.metadata, file.schema_arrow
        paths = file.reader.column_paths
        wanted = set(self.schema.names if columns is None else columns)
        self.columns = [name for name in self.schema.names if name in wanted]
        self.leaves = [leaf for leaf, path in enumerate(paths) if path[0] in wanted]
        strings = {field.name for field in self.schema if str(field.type) in STRING_KINDS}
        self.string_leaves = {leaf for leaf in self.leaves if paths[leaf][0] in strings}

    def chunks(self, group: int) -> dict[int, Any]:
        return dict(zip(self.leaves, map(self.metadata.row_group(group).column, self.leaves)))

    def decoded_bytes(self, group: int) -> int:
        """The order of the samples depends on this estimate, so it must never change.

        A footer does not tell how large the strings of a dictionary become, so decode() leaves them in the dictionary.
        """
        total = 0
        for leaf, chunk in self.chunks(group).items():
            if (kind := chunk.physical_type) == "BYTE_ARRAY":
                total += chunk.total_uncompressed_size + 8 * chunk.num_values
            else:
                total += chunk.num_values * (_VALUE_BYTES.get(kind) or self.metadata.schema.column(leaf).length)
        return total


def summarize(storage: Storage, columns: Sequence[str] | None, path: str) -> Summary:
    file = storage.open(path)
    status = storage.status(file)
    data = _read_footer(storage, file, path, status.st_size)
    with _decoder.running(path, "the footer"):
        footer = _Footer(data, columns)
        counts = [footer.metadata.row_group(group).num_rows for group in range(footer.metadata.num_row_groups)]
        if sum(counts) != footer.metadata.num_rows or min(counts, default=0) < 0:
            raise OSError(f"its row groups do not add up to {footer.metadata.num_rows} rows")
        groups = [(group, rows, footer.decoded_bytes(group)) for group, rows in enumerate(counts) if rows]
    return Summary(Source(path, status.st_size, status.st_mtime_ns, _fingerprint(data)), footer.schema, groups)


def value_kinds(name: str, kind: Any) -> Iterator[tuple[str, str]]:
    """Describes a column and its nested fields. Types that give the same Python values get the same description."""
    types = pyarrow.types
    if types.is_dictionary(kind):
        yield from value_kinds(name, kind.value_type)
    elif types.is_struct(kind):
        yield name, f"struct of {sorted(field.name for field in kind)}"
        for field in kind:
            yield from value_kinds(f"{name}[{field.name!r}]", field.type)
    elif types.is_map(kind):
        yield name, "map"
        yield from value_kinds(f"{name}.keys()", kind.key_type)
        yield from value_kinds(f"{name}.values()", kind.item_type)
    elif hasattr(kind, "value_field"):
        yield name, "list"
        yield from value_kinds(f"{name}[]", kind.value_type)
    elif types.is_integer(kind) or types.is_floating(kind):
        yield name, "integer" if types.is_integer(kind) else "float"
    elif types.is_timestamp(kind):
        yield name, "timestamp with a time zone" if kind.tz else "timestamp"
    elif not types.is_null(kind):
        yield name, str(kind).removeprefix("large_").removesuffix("_view")


def _start_of(chunk: Any) -> int:
    return int(min(chunk.dictionary_page_offset or chunk.data_page_offset, chunk.data_page_offset))


def _has_only_dictionary_indices(chunk: Any) -> bool:
    dictionary_bytes = chunk.data_page_offset - _start_of(chunk)
    data_bytes = chunk.total_compressed_size - dictionary_bytes
    is_plain = not any(encoding.startswith("DELTA") for encoding in chunk.encodings)
    return bool(is_plain and dictionary_bytes and data_bytes <= 4 * chunk.num_values + _PAGE_HEADER_BYTES)


class _FetchedFile(io.RawIOBase):
    """Reads the column chunks first, so that a thread does not wait for a server while it has the decoder."""

    def __init__(self, storage: Storage, file: Any, size: int, spans: list[tuple[int, int]]) -> None:
        self._storage, self._file, self._size, self._position = storage, file, size, 0
        merged: list[list[int]] = []
        for offset, length in sorted(spans):
            if merged and sum(merged[-1]) == offset:
                merged[-1][1] += length
            else:
                merged.append([offset, length])
        pieces = storage.read_ranges([(file, offset, length) for offset, length in merged])
        self._pieces = [(offset, memoryview(piece)) for (offset, _), piece in zip(merged, pieces)]

    def readable(self) -> bool:
        return True

    def close(self) -> None:
        self._pieces, self._file = [], None

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        self._position = offset + (0, self._position, self._size)[whence]
        return self._position

    def read(self, size: int = -1) -> Any:
        begin = self._position
        self._position += size
        for offset, piece in self._pieces:
            if offset <= begin and begin + size <= offset + len(piece):
                return piece[begin - offset : begin - offset + size]
        return self._storage.read_ranges([(self._file, begin, size)])[0]  # pyarrow pads the chunks of old writers


class Reader:
    """Reads the chosen columns of row groups. It keeps no file open. Thread-safe."""

    def __init__(self, storage: Storage, columns: list[str]) -> None:
        self._storage, self._columns = storage, columns
        self._footers: collections.OrderedDict[Source, _Footer] = collections.OrderedDict()
        self._footer_bytes = 0  # this and `_footers` change only under the decoder's lock
        self._has_warned = False

    def __reduce__(self) -> tuple[Any, ...]:
        return Reader, (self._storage, self._columns)

    def _footer(self, source: Source, file: Any) -> _Footer:
        """Also checks that the file is still the same."""
        status = self._storage.status(file)
        current = source._replace(size=status.st_size, mtime=status.st_mtime_ns)
        if (footer := self._footers.get(current)) is not None:
            return footer
        data = _read_footer(self._storage, file, source.path, source.size) if current.size == source.size else b""
        if _fingerprint(data) != source.fingerprint:
            raise ValueError(f"{source.path} has changed since the dataset was opened; open the dataset again")
        if current != source and not self._has_warned:
            self._has_warned = True
            message = f"{source.path} has a new modification time but the same footer; its rows may have changed"
            warnings.warn(message, stacklevel=2)
        with _decoder.running(source.path, "the footer"):
            if current not in self._footers:
                while self._footers and self._footer_bytes + len(data) > _CACHED_FOOTER_BYTES_MAX:
                    self._footer_bytes -= self._footers.popitem(last=False)[1].size
                self._footers[current] = _Footer(data, self._columns)
                self._footer_bytes += len(data)
            return self._footers[current]

    def decode(self, source: Source, group: int, rows: int) -> tuple[list[memoryview], int]:
        """Returns the row group as a record for the cache, and the number of bytes that it has read."""
        file = self._storage.open(source.path)
        footer = self._footer(source, file)
        with _decoder.running(source.path, f"row group {group}"):
            chunks = footer.chunks(group)
            spans = [(_start_of(chunk), chunk.total_compressed_size) for chunk in chunks.values()]
            if not all(0 <= offset <= offset + length <= source.size for offset, length in spans):
                raise OSError("a column is outside of the file")
        with _FetchedFile(self._storage, file, source.size, spans) as fetched:
            self._footer(source, file)  # a writer may have changed the file during the read
            with _decoder.running(source.path, f"row group {group}"):
                dictionaries = [leaf for leaf in footer.string_leaves if _has_only_dictionary_indices(chunks[leaf])]
                parquet = pyarrow.parquet.ParquetFile(
                    pyarrow.PythonFile(fetched, "r"),
                    metadata=footer.metadata,
                    read_dictionary=dictionaries,
                    pre_buffer=False,
                    page_checksum_verification=True,
                )
                batch_rows = max(rows // (footer.decoded_bytes(group) // _BATCH_BYTES + 1), 1)
                batches = list(parquet.iter_batches(batch_rows, [group], footer.columns, use_threads=False))
                del parquet
                if (found := sum(batch.num_rows for batch in batches)) != rows:
                    raise OSError(f"it has {found} rows instead of {rows}")
                return encode(pyarrow.Table.from_batches(batches), self._columns), sum(length for _, length in spans)
