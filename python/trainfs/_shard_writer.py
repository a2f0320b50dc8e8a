"""Writes the shards of docs/formats/shards.md from Python."""

from __future__ import annotations

import contextlib
import errno
import fcntl
import json
import operator
import os
import re
import warnings
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, BinaryIO

from ._binary_index import SUFFIX, encode_members, members_header

_BLOCK = 512
_NAME_BYTES, _NAME_BYTES_MAX = 100, 4096  # in a tar header, and in all
_INDEX_BYTES_MAX = 64 << 20  # a shard ends early if its JSON index reaches about this size
_COMPRESSED_BYTES_MAX = 64 << 20
_MODE = 0o644
_SUFFIXES = {"none": "", "lz4": ".lz4", "zstd": ".zst"}
# As in src/pack/codec.cc. Only the type decides, so that other readers find it under one key in all samples.
_PLAIN_TYPES = re.compile(
    r"cls|(.*\.)?(7z|aac|avi|avif|br|bz2|flac|gif|gz|heic|jp2|jpeg|jpg|jxl|lz4|m4a|m4v|mkv|mov|mp3|mp4|mpeg|mpg|ogg|ogv"
    r"|opus|parquet|png|tgz|webm|webp|xz|zip|zst)"
)


def _header_block(name: bytes, kind: bytes, size: int) -> bytes:
    """`tfs pack --verify` compares it byte for byte with tarHeader() of src/pack/index.cc."""
    size_field = b"%011o\0" % size if size < 8**11 else b"\x80" + size.to_bytes(11, "big")
    front = name[:_NAME_BYTES].ljust(_NAME_BYTES, b"\0") + b"%07o\0%07o\0%07o\0%b%011o\0" % (_MODE, 0, 0, size_field, 0)
    back = kind + bytes(100) + b"ustar  "
    return (front + b"%06o\0 " % sum(front + b" " * 8 + back) + back).ljust(_BLOCK, b"\0")


def _tar_header(name: bytes, size: int) -> bytes:
    header = _header_block(name, b"0", size)
    if len(name) <= _NAME_BYTES:
        return header
    return _header_block(b"././@LongLink", b"L", len(name) + 1) + name + bytes(_BLOCK - len(name) % _BLOCK) + header


def _raw(name: str) -> bytes:
    return name.encode("utf-8", "surrogateescape")


def _escaped(name: str) -> str:
    return re.sub("[%\0-\x1f\x7f\udc80-\udcff]", lambda found: f"%{_raw(found[0])[0]:02X}", name)


def _without_numpy(value: Any) -> Any:
    """Turns the numbers of NumPy and PyTorch into those of Python, also in arrays, lists and dictionaries."""
    if isinstance(value, dict):
        return {_without_numpy(key): _without_numpy(each) for key, each in value.items()}
    if isinstance(value, (list, tuple)):
        return [_without_numpy(each) for each in value]
    is_time = getattr(getattr(value, "dtype", None), "kind", None) in ("m", "M")  # it would lose its unit
    return value.tolist() if hasattr(value, "tolist") and not is_time else value


def _content(name: str, kind: str, value: Any) -> bytes:
    if isinstance(value, (bytes, bytearray, memoryview)):
        return bytes(value)
    if isinstance(value, str):
        return value.encode()
    if kind.rpartition(".")[2] == "json":
        with contextlib.suppress(TypeError):  # most values need no conversion
            return json.dumps(value).encode()
        try:
            return json.dumps(_without_numpy(value)).encode()
        except TypeError as error:
            raise TypeError(f"{name}: {error}; convert that value to a string or a number") from None
    if isinstance(number := _without_numpy(value), (int, float)):
        return json.dumps(int(number) if isinstance(number, bool) else number).encode()
    raise TypeError(f"{name} is a {type(value).__name__}; give bytes, a string or a number, or use the type json")


def _check_names(key: Any, kinds: list[str]) -> None:
    if not isinstance(key, str) or not kinds:
        raise ValueError(f"the sample {key!r} needs a string as its __key__, and at least one other entry")
    folders = key.split("/")
    if {"", ".", ".."} & set(folders) or "." in folders[-1] or "\0" in key or re.fullmatch("__.*__", folders[0]):
        raise ValueError(f"the key {key!r} must be a plain relative path without a dot in its last part")
    for kind in kinds:
        if not re.fullmatch(r"(?!__|\.)[^/\0]+", kind) or len(_raw(key + kind)) >= _NAME_BYTES_MAX:
            raise ValueError(f"{key}: the type {kind!r} must be a file extension, such as txt, in a name below 4 KiB")
    if len({kind.lower() for kind in kinds}) != len(kinds) or len(kinds) > 0xFFFF:
        raise ValueError(f"{key}: the types must differ in more than their case, and be fewer than 65536")


def _compressor(codec: str) -> Callable[[bytes], bytes] | None:
    if codec == "lz4":
        import lz4.frame

        return lambda data: bytes(lz4.frame.compress(data))
    if codec == "zstd":
        import zstandard

        compressor = zstandard.ZstdCompressor()
        return lambda data: bytes(compressor.compress(data))
    return None


def _sync_directory(directory: Path) -> None:
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        os.fsync(descriptor)
    finally:
        os.close(descriptor)


def _publish(path: Path, content: bytes) -> None:
    """Durably, all or nothing, and after the files that it describes."""
    partial = path.with_name(f".partial.{os.urandom(8).hex()}.{path.name}")
    with partial.open("xb") as file:
        file.write(content)
        file.flush()
        os.fsync(file.fileno())
    _sync_directory(path.parent)
    partial.rename(path)
    _sync_directory(path.parent)


def _directory(directory: str | os.PathLike[str]) -> Path:
    if re.match("[^/]*://", os.fspath(directory)):
        raise ValueError(f"{directory} is a URL; give ShardWriter a path, such as one below /mnt/trainfs")
    return Path(directory)


class ShardWriter:
    """Writes part `part` of `parts` of a dataset for ShardDataset. It belongs to one thread, and needs xxhash.

    with ShardWriter("/mnt/trainfs/datasets/web", part=number, parts=count) as writer:
        writer.write({"txt": text, "json": {"url": url}})

    After all parts, call ShardWriter.finish(directory) once; a single part does that itself. A part that has failed
    can be written again. The samples keep their order, part after part.
    """

    def __init__(
        self,
        directory: str | os.PathLike[str],
        *,
        part: int = 0,
        parts: int = 1,
        shard_size: int = 256 << 20,
        compress: str | None = None,
    ) -> None:
        self._part, self._parts, self._codec = operator.index(part), operator.index(parts), compress or "none"
        if not 0 <= part < parts:
            raise ValueError(f"part must be from 0 to parts - 1; got part={part} and parts={parts}")
        if not 64 << 10 <= shard_size <= 1 << 40 or self._codec not in _SUFFIXES:
            raise ValueError('shard_size must be from 64 KiB to 1 TiB, in bytes, and compress "lz4", "zstd" or None')
        try:
            import xxhash

            self._hash, self._compress = xxhash.xxh3_64, _compressor(self._codec)
        except ImportError as error:
            raise ImportError(f"ShardWriter needs a further package: pip install {error.name}") from error
        self._directory, self._shard_size = _directory(directory), shard_size
        self._tar: BinaryIO | None = None
        self._rows: list[str] = []  # the members of the current shard, as JSON
        self._index_bytes = self._samples = 0
        self._last_key: str | None = None
        self._shards: list[dict[str, Any]] = []
        self._has_failed = False
        self._lock = self._begin_part()

    def _begin_part(self) -> BinaryIO:
        records = self._directory / "parts"
        self._directory.mkdir(parents=True, exist_ok=True)
        if (self._directory / "index.json").exists():
            raise FileExistsError(errno.EEXIST, "the dataset is finished; use a new directory", str(self._directory))
        # In this order, because another writer may create the first files at any time.
        if not records.exists() and os.listdir(self._directory) and not records.exists():
            raise OSError(errno.ENOTEMPTY, "it is not empty; use a new directory", str(self._directory))
        records.mkdir(exist_ok=True)
        lock = (records / f"{self._part:06}.lock").open("ab")
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError as error:
            if error.errno == errno.EWOULDBLOCK:  # a mount without locks has no protection from a second writer
                lock.close()
                raise OSError(errno.EBUSY, f"another writer has part {self._part}", str(self._directory)) from None
        (records / f"{self._part:06}.json").unlink(missing_ok=True)
        _sync_directory(records)
        # Tools that take all tar files must not find the shards of an earlier attempt.
        count = 0
        while self._path(count, ".tar").exists():
            count += 1
        for number in reversed(range(count)):
            for suffix in SUFFIX, ".idx", ".tar":
                self._path(number, suffix).unlink(missing_ok=True)
        return lock

    def _path(self, number: int, suffix: str) -> Path:
        return self._directory / f"shard-{self._part:06}-{number:06}{suffix}"

    def write(self, sample: Mapping[str, Any]) -> None:
        """Takes {"__key__": key, TYPE: value, ...}. The key is optional. A string is stored as UTF-8."""
        if self._lock.closed or self._has_failed:
            raise ValueError("the writer is closed, or an earlier write has failed")
        key = sample.get("__key__", f"{self._part:06}-{self._samples:09}")
        kinds = [kind for kind in sample if kind != "__key__"]
        _check_names(key, kinds)
        if key == self._last_key:
            raise ValueError(f"two samples in a row have the key {key!r}, so readers would take them for one")
        contents = {kind: _content(f"{key}.{kind}", kind, sample[kind]) for kind in kinds}
        self._has_failed = True  # if an exception leaves half a sample
        tar = self._tar = self._tar or self._path(len(self._shards), ".tar").open("xb", buffering=4 << 20)
        for kind, content in contents.items():
            self._write_member(tar, key, kind, content, kind + _SUFFIXES[self._codec] not in contents)
        self._last_key, self._samples = key, self._samples + 1
        if tar.tell() >= self._shard_size or self._index_bytes >= _INDEX_BYTES_MAX:
            self._end_shard(tar)
        self._has_failed = False

    def _write_member(self, tar: BinaryIO, key: str, kind: str, content: bytes, may_compress: bool) -> None:
        stored, codec = content, "none"
        if self._compress and not _PLAIN_TYPES.fullmatch(kind.lower()):
            frame = self._compress(content) if may_compress and len(content) <= _COMPRESSED_BYTES_MAX else None
            if frame and len(frame) <= _COMPRESSED_BYTES_MAX:
                stored, codec = frame, self._codec
            else:
                warnings.warn(
                    f"a value of the type {kind} stays uncompressed, since it has about 64 MiB or more, or its "
                    "compressed name is taken; webdataset may find the type under two keys, so omit compress for it",
                    stacklevel=3,
                )
        tar.write(_tar_header(_raw(f"{key}.{kind}{_SUFFIXES[codec]}"), len(stored)))
        place = [0, tar.tell(), len(stored), len(content)]
        tar.write(stored)
        tar.write(bytes(-len(stored) % _BLOCK))
        row = [_escaped(key), _escaped(kind), *place, codec, self._hash(content).hexdigest(), _MODE, 0]
        self._rows.append(json.dumps(row, separators=(",", ":")))
        self._index_bytes += len(self._rows[-1])

    def _end_shard(self, tar: BinaryIO) -> None:
        with tar:
            tar.write(bytes(2 * _BLOCK))
            tar.flush()
            os.fsync(tar.fileno())
            size = tar.tell()
        name, index = (self._path(len(self._shards), suffix) for suffix in (".tar", ".idx"))
        members = ",".join(self._rows)
        fingerprint = self._hash(members.encode()).hexdigest()
        samples, body = encode_members(map(json.loads, self._rows))
        _publish(index.with_suffix(SUFFIX), members_header(samples, fingerprint) + body)
        head = json.dumps({"version": 1, "fingerprint": fingerprint, "tars": [{"name": name.name, "size": size}]})
        _publish(index, f'{head[:-1]}, "members": [{members}]}}\n'.encode())
        self._shards.append({"index": index.name, "samples": samples, "fingerprint": fingerprint, "tars": [name.name]})
        self._tar, self._rows, self._index_bytes = None, [], 0

    def close(self) -> None:
        """Makes the part durable, and marks it as complete."""
        try:
            if self._has_failed:
                raise ValueError(f"part {self._part} is incomplete, because a write has failed; write it again")
            if self._lock.closed:
                return
            self._has_failed = True
            if self._tar:
                self._end_shard(self._tar)
            record = {"version": 1, "parts": self._parts, "shards": self._shards}
            _publish(self._directory / f"parts/{self._part:06}.json", json.dumps(record).encode())
            self._has_failed = False
        finally:
            self._release()
        if self._parts == 1:
            self.finish(self._directory)

    def _release(self) -> None:
        if self._tar:
            with contextlib.suppress(OSError):
                self._tar.close()
        self._lock.close()

    def __enter__(self) -> ShardWriter:
        return self

    def __exit__(self, kind: object, *_: object) -> None:
        if kind is None:
            self.close()
        else:
            self._has_failed = True
            self._release()

    @staticmethod
    def finish(directory: str | os.PathLike[str]) -> int:
        """Checks that all parts are complete, and publishes the dataset. Returns its number of samples."""
        top = _directory(directory)
        records = {int(path.stem): json.loads(path.read_bytes()) for path in top.glob("parts/[0-9]*.json")}
        if any(record["version"] != 1 for record in records.values()):
            raise ValueError(f"{top} has parts of another format version; use a newer trainfs package")
        counts = {record["parts"] for record in records.values()} or {1}
        if len(counts) > 1:
            raise ValueError(f"{top}: the writers disagree on the number of parts: {sorted(counts)}")
        if missing := [part for part in range(min(counts)) if part not in records]:
            raise ValueError(f"{top}: {len(missing)} parts are not complete, such as {missing[:10]}; write them again")
        shards = [shard for part in sorted(records) for shard in records[part]["shards"]]
        if not shards:
            raise ValueError(f"{top}: no part has a sample")
        present = set(os.listdir(top))
        if lost := [name for shard in shards for name in (shard["index"], *shard["tars"]) if name not in present]:
            raise FileNotFoundError(errno.ENOENT, "a shard is missing; write its part again", str(top / lost[0]))
        _publish(top / "index.json", json.dumps({"version": 1, "shards": shards, "extras": []}).encode())
        return sum(shard["samples"] for shard in shards)
