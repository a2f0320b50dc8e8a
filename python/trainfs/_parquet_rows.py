"""The layout of a decoded row group in the shared cache, and the conversion of its rows to Python values.

A batch has about one row from each of hundreds of row groups, and a call of pyarrow for each value would set the
speed. So a record begins with the positions of its columns, and NumPy finds a column's values in all records at once.
Columns of other types than numbers, strings, bytes and lists of numbers are Arrow IPC streams.
"""

from __future__ import annotations

import mmap
from collections.abc import Callable, Iterable
from typing import Any

import numpy
import pyarrow

from ._parquet_cache import ALIGNMENT

# Each column has four words. The last three are offsets in the record: of the values, of the begin and the end of each
# row's part of them, and of the bitmap of the rows that are not null. The last two are 0 if there is none.
_KIND, _DATA, _SPANS, _VALID, _WORDS = range(5)
_NUMBERS = ["bool", "float", "double", *(f"{sign}int{bits}" for sign in ("", "u") for bits in (8, 16, 32, 64))]
_DTYPES = [numpy.dtype("float32" if name == "float" else name) for name in _NUMBERS]
_ABSENT, _ARROW, _TEXT, _BYTES, _NUMBER = range(5)  # kinds; _NUMBER and _LIST are the first of one for each of _NUMBERS
_LIST = _NUMBER + len(_NUMBERS)
STRING_KINDS = {"string": _TEXT, "large_string": _TEXT, "binary": _BYTES, "large_binary": _BYTES}
_OPEN_STREAMS_MAX = 1 << 16  # of one dataset in one process; each takes about 1 KiB


def _numbers(array: Any) -> Any:
    data = array.buffers()[1] or b""
    if str(array.type) == "bool":
        return numpy.unpackbits(numpy.frombuffer(data, "uint8"), bitorder="little")
    return numpy.frombuffer(data, _DTYPES[_NUMBERS.index(str(array.type))], len(array))


def _spans(array: Any) -> Any:
    width = "int64" if str(array.type).startswith("large_") else "int32"
    starts = numpy.frombuffer(array.buffers()[1], width, len(array) + 1).astype("uint32")
    return numpy.column_stack([starts[:-1], starts[1:]])


def _flatten(array: Any) -> tuple[int, Any, Any] | None:
    """Returns the kind, the data and the spans of an array that needs no pyarrow to be read."""
    name, types = str(array.type), pyarrow.types
    if array.offset or array.get_total_buffer_size() >> 32:
        return None
    if name in _NUMBERS:
        return _NUMBER + _NUMBERS.index(name), _numbers(array), None
    if name in STRING_KINDS:
        return STRING_KINDS[name], array.buffers()[2], _spans(array)
    if types.is_dictionary(array.type):
        words = array.dictionary
        if str(words.type) in STRING_KINDS and len(words) and not words.null_count and not words.offset:
            spans = _spans(words).take(_numbers(array.indices).astype("int64"), 0, mode="clip")  # a null has any index
            return STRING_KINDS[str(words.type)], words.buffers()[2], spans
    if types.is_list(array.type) or types.is_large_list(array.type):
        items = array.values
        if str(items.type) in _NUMBERS and not items.null_count and not items.offset and not len(items) >> 32:
            return _LIST + _NUMBERS.index(str(items.type)), _numbers(items), _spans(array)
    return None


def _stream(table: Any) -> Any:
    sink = pyarrow.BufferOutputStream()
    with pyarrow.ipc.new_stream(sink, table.schema) as writer:
        writer.write_table(table)
    return sink.getvalue()


def encode(table: Any, names: list[str]) -> list[memoryview]:
    """Returns the pieces of a record. The cache aligns each of them."""
    pieces, end = [], 0

    def add(data: Any) -> int:
        nonlocal end
        if data is None or not (size := memoryview(data).nbytes):
            return 0
        pieces.append(memoryview(data).cast("B"))
        begin, end = end, end + size + -size % ALIGNMENT
        return begin

    add(header := numpy.zeros((len(names), _WORDS), "int64"))
    stored = dict(zip(table.schema.names, table.columns))
    for words, name in zip(header, names):
        if (column := stored.get(name)) is None:
            words[_KIND] = _ABSENT
        elif column.num_chunks == 1 and (flat := _flatten(column.chunk(0))):
            valid = column.chunk(0).buffers()[0] if column.null_count else None
            words[:] = flat[0], add(flat[1]), add(flat[2]), add(valid)
        else:
            words[:] = _ARROW, add(_stream(table.select([name]).replace_schema_metadata())), 0, 0
    return pieces


class ConversionError(Exception):
    """Its arguments are the position of the sample, and the reason."""


class Records:
    """Reads the records in one mapping of the cache. The caller keeps them from being evicted. Thread-safe."""

    def __init__(self, memory: mmap.mmap, names: list[str]) -> None:
        self.memory, self._names = memory, names
        self._typed = [numpy.frombuffer(memory, dtype) for dtype in _DTYPES]
        self._bytes = numpy.frombuffer(memory, "uint8")
        self._headers = numpy.frombuffer(memory, "int64").reshape(-1, _WORDS)
        self._spans = numpy.frombuffer(memory, "uint32").reshape(-1, 2)
        self._streams: dict[int, Any] = {}  # by their offsets, which the cache never uses again

    def read(self, records: Any, rows: Any, absent: Callable[[int, str], Any]) -> list[dict[str, Any]]:
        """Takes arrays with an offset and a row for each sample. `absent` gives the values that a file lacks."""
        samples: list[dict[str, Any]] = [{} for _ in range(len(rows))]
        headers = records // (8 * _WORDS)
        for column, name in enumerate(self._names):
            words = self._headers.take(headers + column, 0).T
            kinds = set(words[_KIND].tolist())
            for kind in kinds:
                chosen: Any = slice(None) if len(kinds) == 1 else numpy.flatnonzero(words[_KIND] == kind)
                positions = range(len(rows)) if len(kinds) == 1 else chosen.tolist()
                if kind == _ABSENT:
                    values: Iterable[Any] = [absent(position, name) for position in positions]
                else:
                    values = self._values(kind, records[chosen], words[:, chosen], rows[chosen])
                try:
                    for position, value in zip(positions, values):
                        samples[position][name] = value
                except (ValueError, OverflowError, LookupError) as error:
                    failed = next(position for position in positions if name not in samples[position])
                    raise ConversionError(failed, f"cannot convert column {name!r}: {error}") from None
        return samples

    def _values(self, kind: int, records: Any, words: Any, rows: Any) -> Any:
        if not numpy.count_nonzero(words[_VALID]):
            return self._present_values(kind, records, words, rows)
        bits = self._bytes[records + words[_VALID] + (rows >> 3)] >> (rows & 7) & 1
        valid = (bits == 1) | (words[_VALID] == 0)
        values = iter(self._present_values(kind, records[valid], words[:, valid], rows[valid]))
        return (next(values) if is_valid else None for is_valid in valid.tolist())

    def _present_values(self, kind: int, records: Any, words: Any, rows: Any) -> Any:
        """Values that can fail are converted lazily, so that the caller knows which one did."""
        data = records + words[_DATA]
        if kind == _ARROW:
            return map(self._arrow_value, data.tolist(), rows.tolist())
        source: Any = self.memory
        if kind >= _NUMBER:
            source = self._typed[(kind - _NUMBER) % len(_NUMBERS)]
            data //= source.itemsize
            if kind < _LIST:
                return source[data + rows].tolist()
        begins, ends = (self._spans.take((records + words[_SPANS]) // 8 + rows, 0).T + data).tolist()
        parts = (source[begin:end] for begin, end in zip(begins, ends))
        return parts if kind == _BYTES else map(bytes.decode if kind == _TEXT else numpy.ndarray.tolist, parts)

    def _arrow_value(self, offset: int, row: int) -> Any:
        if (column := self._streams.get(offset)) is None:
            if len(self._streams) >= _OPEN_STREAMS_MAX:
                self._streams.clear()
            stream = pyarrow.ipc.open_stream(pyarrow.py_buffer(memoryview(self.memory)[offset:]))
            column = self._streams[offset] = stream.read_all().column(0)
        return column[row].as_py()
