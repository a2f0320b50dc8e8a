"""Reads and encodes the binary indexes of docs/formats/indexes.md."""

from __future__ import annotations

import array
import itertools
import json
import re
import struct
import urllib.parse
import zlib
from collections.abc import Iterator, Sequence
from typing import Any

from ._storage import Storage

SUFFIX = ".bidx"
LINES, MEMBERS = 1, 2
CODECS = ("none", "lz4", "zstd")
HEADER = struct.Struct("<8sIIQQ")  # magic, version, kind, samples, fingerprint
LINE = struct.Struct("<QQII")  # offset, line number, length, checksum
RECORD = struct.Struct("<IHH")  # checksum, members, length of the key
MEMBER = struct.Struct("<QQQHBH")  # offset, stored size, checksum, tar, codec, length of the type
_BOUNDS = struct.Struct("<QQ")
_MAGIC, _VERSION = b"TFSINDEX", 1
_COPIED_BYTES_MAX = 512 << 10  # of an index that cannot be mapped


def decode_name(text: str) -> str:
    return urllib.parse.unquote(text, errors="surrogateescape") if "%" in text else text


class Index:
    """`data` is the content if it is mapped or in memory. Otherwise `file` is read by range."""

    def __init__(self, storage: Storage, path: str, repair: str, size: int, data: Any, file: Any = None) -> None:
        self.path, self.size, self.data, self.file = path, size, data, file
        self.storage, self._repair = storage, repair

    @classmethod
    def open(cls, storage: Storage, path: str, repair: str, kind: int, samples: int, fingerprint: str) -> Index:
        """`repair` is the command that writes the index again."""
        file = storage.open(path)
        size = storage.status(file).st_size
        data = storage.map(file) if size else None
        index = cls(storage, path, repair, size, data, file if data is None else None)
        if size < HEADER.size:
            raise index.corrupt()
        magic, version, *found = HEADER.unpack(_read([(index, 0, HEADER.size)])[0])
        if magic == _MAGIC and version > _VERSION:
            raise ValueError(f"{path} has format version {version}; use a newer trainfs package")
        least = HEADER.size + (LINE.size * samples if kind == LINES else 8 * (samples + 1))
        if (magic, version, *found) != (_MAGIC, _VERSION, kind, samples, int(fingerprint, 16)) or size < least:
            raise index.corrupt()
        return index

    def corrupt(self) -> ValueError:
        return ValueError(f"{self.path} is corrupt, or belongs to other data; run `{self._repair}`")

    def copy_if_small(self) -> None:
        if self.data is None and self.size <= _COPIED_BYTES_MAX:
            self.data = _read([(self, 0, self.size)])[0]


def _read(ranges: Sequence[tuple[Index, int, int]]) -> list[bytes]:
    """The indexes of one dataset have the same storage."""
    found: list[Any] = [index.data and index.data[offset : offset + length] for index, offset, length in ranges]
    if None in found:
        missing = [at for at, data in enumerate(found) if data is None]
        wanted = [ranges[at] for at in missing]
        read = wanted[0][0].storage.read_ranges([(index.file, offset, length) for index, offset, length in wanted])
        for at, (index, _, length), data in zip(missing, wanted, read):
            if len(data) != length:
                raise index.corrupt()
            found[at] = data
    return found


def read_lines(wanted: Sequence[tuple[Index, int]]) -> list[tuple[int, ...]]:
    """Returns the fields of LINE for each sample."""
    rows = _read([(index, HEADER.size + LINE.size * number, LINE.size) for index, number in wanted])
    return list(LINE.iter_unpack(b"".join(rows)))


def read_records(wanted: Sequence[tuple[Index, int]]) -> list[bytes]:
    """Returns the record of each sample. The caller verifies its checksum."""
    bounds_at, table = _BOUNDS.unpack_from, HEADER.size
    records = []
    for index, number in wanted:
        if (data := index.data) is None:
            return _read_records_by_range(wanted)
        begin, end = bounds_at(data, table + 8 * number)
        if end - begin < RECORD.size or end > index.size:
            raise index.corrupt()
        records.append(data[begin:end])
    return records


def read_record(index: Index, number: int) -> tuple[str, list[tuple[str, int, int, int]]]:
    """Returns the key of one sample, and the type, tar file, offset and stored size of each member."""
    (record,) = read_records([(index, number)])
    checksum, count, key_length = RECORD.unpack_from(record)
    if zlib.crc32(record[4:], number) != checksum:
        raise index.corrupt()
    at, members = RECORD.size + key_length, []
    key = record[RECORD.size : at]
    for _ in range(count):
        offset, length, _, tar, _, type_length = MEMBER.unpack_from(record, at)
        at += MEMBER.size + type_length
        members.append((record[at - type_length : at].decode("utf-8", "surrogateescape").lower(), tar, offset, length))
    return key.decode("utf-8", "surrogateescape"), members


def _read_records_by_range(wanted: Sequence[tuple[Index, int]]) -> list[bytes]:
    bounds = _read([(index, HEADER.size + 8 * number, _BOUNDS.size) for index, number in wanted])
    ranges = []
    for (index, _), (begin, end) in zip(wanted, _BOUNDS.iter_unpack(b"".join(bounds))):
        if end - begin < RECORD.size or end > index.size:
            raise index.corrupt()
        ranges.append((index, begin, end - begin))
    return _read(ranges)


def encode_members(rows: Iterator[list[Any]]) -> tuple[int, bytes]:
    """Takes the members of an index of version 1. Returns the number of samples, and all that follows the header."""
    starts, records = array.array("Q"), bytearray()
    for text, members in itertools.groupby(rows, lambda row: row[0]):
        parts = []
        for _, type_text, tar, offset, length, _, codec, checksum, *_ in members:
            kind = urllib.parse.unquote_to_bytes(type_text)
            parts.append(MEMBER.pack(offset, length, int(checksum, 16), tar, CODECS.index(codec), len(kind)) + kind)
        key = urllib.parse.unquote_to_bytes(text)
        record = b"".join([struct.pack("<HH", len(parts), len(key)), key, *parts])
        checksum = zlib.crc32(record, len(starts))
        starts.append(len(records))
        records += checksum.to_bytes(4, "little") + record
    starts.append(len(records))
    base = HEADER.size + 8 * len(starts)
    table = bytearray()
    for start in starts:
        table += (base + start).to_bytes(8, "little")
    return len(starts) - 1, b"".join([table, records])


def members_header(samples: int, fingerprint: str) -> bytes:
    return HEADER.pack(_MAGIC, _VERSION, MEMBERS, samples, int(fingerprint, 16))


def convert_json_index(text: str) -> tuple[dict[str, Any], int, bytes]:
    """Returns the document without its members, and the results of encode_members().

    It parses one member at a time, because all of them together would take 600 bytes each.
    """
    if not (found := re.search(r'"members"\s*:\s*\[\s*', text)):
        return json.loads(text), 0, b""
    position = found.end()
    decode, separator = json.JSONDecoder().raw_decode, re.compile(r"\s*,\s*|\s*(?=\])").match

    def rows() -> Iterator[list[Any]]:
        nonlocal position
        while not text.startswith("]", position):
            row, position = decode(text, position)
            if not (after := separator(text, position)):
                raise ValueError(f"expected a comma at character {position}")
            position = after.end()
            yield row

    samples, body = encode_members(rows())
    return json.loads(text[: found.end()] + text[position:]), samples, body
