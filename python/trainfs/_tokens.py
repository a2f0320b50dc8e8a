"""Windows of a fixed length over files of tokens."""

from __future__ import annotations

import errno
import functools
import hashlib
import io
import math
import operator
import os
import re
import struct
import time
import warnings
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from ._dataset import OpenShard, ShardedDataset, digest, split_evenly
from ._sources import Paths, alternatives, distinct, list_files, matches, open_paths, summary
from ._storage import MountStorage
from .volume import Volume

_MEGATRON_HEADER = struct.Struct("<9sQBQQ")  # magic, version, type, sequences, documents
_MEGATRON_TYPES = {1: "u1", 2: "i1", 3: "<i2", 4: "<i4", 5: "<i8", 8: "<u2"}
# Megatron stores its sample orders beside the tokens. The second line has the names of its older versions.
_MEGATRON_CACHE = re.compile(
    r"(^|/)cache/\w+_indices/|-(document|sample|shuffle|dataset|dataset_sample)_index\.npy$"
    r"|_(doc|sample|shuffle)_idx\.npy$|_indexmap_[^/]*\.npy$"
)
_NPY_MAGIC, _NPY_HEADER_BYTES_MAX = b"\x93NUMPY", 16 << 10
_LLM_C_HEADER, _LLM_C_HEADER_BYTES = struct.Struct("<III"), 1024  # magic, version, tokens
_LLM_C_FORMATS = {20240520: (1, "<u2"), 20240801: (7, "<u4")}  # the version and the type for each magic number
# The tokenizer, the bytes of a token, which older versions omit, and the number of tokens.
_DATATROVE_METADATA = re.compile(rb"[^\n]*?(?:\|([24]))?\r?\n([0-9]{1,19})(?:\s|$)")
_DATATROVE_METADATA_BYTES_MAX = 16 << 10
_DATATROVE_COMPANIONS = (".ds.metadata", ".ds.loss")
_SUFFIXES = (".bin", ".npy", ".ds")
_PROBED_FILES_MAX, _PROBES, _PROBE_BYTES = 64, 4, 4096  # for the identity
_RECHECK_SECONDS = 5  # through the library, where each check is a request


class _TokenFile(NamedTuple):
    path: str
    kind: str
    size: int
    mtime: int
    dtype: Any
    offset: int  # of the first token
    is_checked: bool = True  # False: the kind, the type and the offset are those of the first file

    @property
    def tokens(self) -> int:
        return int((self.size - self.offset) // self.dtype.itemsize)


class TokenDataset(ShardedDataset):
    """A sample is a NumPy array of `length` consecutive tokens. A window starts every `stride` tokens of each file.

    `path` is a file, the prefix of Megatron's .bin and .idx, a directory, a pattern, or a list of these. The files are
    of one kind: NumPy, Megatron, llm.c, datatrove or raw. Raw files need `dtype`, and `offset` if they have a header of
    that many bytes. The arrays have the type int64, as PyTorch's embeddings and losses need. No window spans two files,
    and the rest of a file that fills no window is left out.
    """

    keyed_shuffle = True

    def __init__(
        self,
        path: Paths,
        length: int,
        *,
        dtype: Any = None,
        stride: int | None = None,
        offset: int | None = None,
        volume: Volume | None = None,
        read_ahead: bool = True,
        transform: Callable[[Any], Any] | None = None,
    ) -> None:
        import numpy

        self.length, self.stride = operator.index(length), operator.index(length if stride is None else stride)
        if self.length < 1 or self.stride < 1 or (offset or 0) < 0:
            raise ValueError("length and stride must be at least 1, and offset at least 0")
        self._storage, names = open_paths(path, volume)
        path = summary(names)
        self._given = None if dtype is None else numpy.dtype(dtype), offset
        self._files: list[_TokenFile] = []
        self._checked: set[str] = set()  # of the files that were released
        for each in distinct(self._find(names)):
            file = self._assume(each) or self._describe(each, *self._given)
            if self._files and file.kind != (first := self._files[0]).kind:
                found = f"{first.kind} files such as {first.path} and {file.kind} files such as {each}"
                raise ValueError(f"{path} has {found}; give a pattern, or keep each kind in its own directory")
            self._files.append(file)
        self.total_bytes = sum(file.size for file in self._files)
        self._shards = [(file, part) for file in self._files for part in split_evenly(self._windows(file), file.size)]
        if not self._shards:
            raise ValueError(f"{path} has no .bin, .npy or .ds file with at least {length} tokens")
        if short := [file.path for file in self._files if not self._windows(file)]:
            warnings.warn(f"{summary(short)} has fewer than {length} tokens, and gives no samples", stacklevel=2)
        super().__init__(self._storage, [len(part) for _, part in self._shards], read_ahead, transform)

    @functools.cached_property
    def identity(self) -> str:
        """A digest of the windows, the sizes of the files, and pieces of up to 64 files."""
        probes = hashlib.sha256()
        for file in self._files[:: -(-len(self._files) // _PROBED_FILES_MAX)]:
            opened, last = self._storage.open(file.path), max(file.size - file.offset - _PROBE_BYTES, 0)
            ranges = [(opened, file.offset + last * at // (_PROBES - 1), _PROBE_BYTES) for at in range(_PROBES)]
            probes.update(b"".join(self._storage.read_ranges(ranges)))
        sizes = [(file.dtype.str, file.tokens) for file in self._files]
        return digest("tokens", self.length, self.stride, sizes, probes.hexdigest())

    def _windows(self, file: _TokenFile) -> int:
        return max((file.tokens - self.length) // self.stride + 1, 0)

    def _find(self, names: list[str]) -> Iterator[str]:
        for name in (each for given in names for each in alternatives(self._storage, given)):
            if not self._exists(name) and self._exists(name + ".bin"):
                yield name + ".bin"
                continue
            files = list(self._match(name))
            others = [file for file in files if _suffix(file) not in _SUFFIXES]
            if others and others != files:  # with a dtype, any file would pass for raw tokens
                raise ValueError(f"{name} matches token files, but also {summary(others)}; end it with their suffix")
            yield from files

    def _match(self, name: str) -> Iterator[str]:
        for path, is_directory in matches(self._storage, name):
            if is_directory:
                yield from self._list(path)
            elif path.endswith(".idx"):
                yield path.removesuffix(".idx") + ".bin"
            elif path.endswith(".ds.index"):
                yield path.removesuffix(".index")
            elif not path.endswith(_DATATROVE_COMPANIONS) and (path == name or not _MEGATRON_CACHE.search(path)):
                yield path

    def _list(self, path: str) -> list[str]:
        if self._exists(path + ".bin") and self._exists(path + ".idx"):  # Megatron makes a directory of the prefix
            return [path + ".bin"]
        if not (names := sorted(list_files(self._storage, path, _SUFFIXES))):
            raise ValueError(f"{path} has no .bin, .npy or .ds file; give other files by a pattern")
        files = [os.path.join(path, name) for name in names if not _MEGATRON_CACHE.search(name)]
        others = [file for file in files if not file.lower().endswith(".ds")]
        if others and others != files:  # saved states of such a directory do not count its .ds files
            warnings.warn(f"{path}: its .ds files are left out, since it has {others[0]}; give a pattern", stacklevel=6)
        return others or files

    def _exists(self, path: str) -> bool:
        try:
            self._storage.status(path)
        except FileNotFoundError:
            return False
        return True

    def _bytes(self, file: Any, offset: int, length: int) -> bytes:
        return self._storage.read_ranges([(file, offset, length)])[0]

    def _assume(self, path: str) -> _TokenFile | None:
        """Reading the header of each released file would download the corpus, so the first file stands for them.

        Returns None if the file is not released, or if its name or size shows that it is not like the first.
        """
        if not self._files or _suffix(path) != _suffix((first := self._files[0]).path):
            return None
        index, is_megatron = path.removesuffix(".bin") + ".idx", first.kind == "Megatron"
        if not self._storage.is_released(path) and not (
            is_megatron and self._exists(index) and self._storage.is_released(index)
        ):
            return None
        if path.endswith(".bin") and self._exists(index) != is_megatron:
            return None
        status = self._storage.status(path)
        if status.st_size < first.offset or (status.st_size - first.offset) % first.dtype.itemsize:
            return None
        return first._replace(path=path, size=status.st_size, mtime=status.st_mtime_ns, is_checked=False)

    def _describe(self, path: str, given: Any, offset: int | None) -> _TokenFile:
        file = self._storage.open(path)
        status, head = self._storage.status(file), self._bytes(file, 0, _NPY_HEADER_BYTES_MAX)
        size = status.st_size
        if head.startswith(_NPY_MAGIC):
            kind, (dtype, start, end) = "NumPy", _npy_layout(path, head)
        elif layout := self._megatron_layout(path):
            kind, (dtype, start, end) = "Megatron", layout
        elif layout := _llm_c_layout(path, head, size, given, offset):
            kind, (dtype, start, end) = "llm.c", layout
        elif layout := self._datatrove_layout(path, size, given, offset):
            kind, (dtype, start, end) = "datatrove", layout
        elif given is None:
            raise ValueError(f'{path} has no known header and no index file; give its type, such as dtype="uint16"')
        else:
            kind, dtype, start, end = "raw", given, offset or 0, size
        if given is not None and given != dtype:
            raise ValueError(f"{path} has tokens of the type {dtype}, not {given}; leave out dtype")
        if offset is not None and offset != start:
            raise ValueError(f"the tokens of {path} begin at byte {start}, not {offset}; leave out offset")
        if dtype.kind not in "iu":
            raise ValueError(f"{path} has the type {dtype}, but tokens are integers")
        if end != size:
            advice = "it is truncated, so copy it again" if size < end else "copy it again, or check dtype"
            raise ValueError(f"{path} has {size} bytes, but its header or its index file says {end}; {advice}")
        if size < start or (size - start) % dtype.itemsize:
            raise ValueError(f"{path} does not hold a whole number of {dtype} tokens; check dtype and offset")
        return _TokenFile(path, kind, size, status.st_mtime_ns, dtype, start)

    def _megatron_layout(self, path: str) -> tuple[Any, int, int] | None:
        """Returns the type, and where the tokens begin and end."""
        import numpy

        if not path.endswith(".bin"):
            return None
        path = path.removesuffix(".bin") + ".idx"
        try:
            index = self._storage.open(path)
        except FileNotFoundError:
            return None
        size, start = self._storage.status(index).st_size, _MEGATRON_HEADER.size
        magic, version, code, sequences, _ = _MEGATRON_HEADER.unpack(self._bytes(index, 0, start).ljust(start, b"\0"))
        if (magic, version) != (b"MMIDIDX\0\0", 1) or code not in _MEGATRON_TYPES or size < start + 12 * sequences:
            raise ValueError(f"{path} is not a complete Megatron index of version 1 for integer tokens")
        dtype = numpy.dtype(_MEGATRON_TYPES[code])
        if not sequences:
            return dtype, 0, 0
        # The lengths of all sequences come first, and then their offsets.
        length = int.from_bytes(self._bytes(index, start + 4 * sequences - 4, 4), "little")
        last = int.from_bytes(self._bytes(index, start + 12 * sequences - 8, 8), "little")
        return dtype, 0, last + length * dtype.itemsize

    def _datatrove_layout(self, path: str, size: int, given: Any, offset: int | None) -> tuple[Any, int, int] | None:
        """Returns the type, and where the tokens begin and end."""
        import numpy

        if _suffix(path) != ".ds":
            return None
        if self._exists(name := path + ".metadata"):
            text = self._bytes(self._storage.open(name), 0, _DATATROVE_METADATA_BYTES_MAX)
            if not (found := _DATATROVE_METADATA.match(text)):
                raise ValueError(f"{name} does not have datatrove's tokenizer and number of tokens; copy it again")
            width, tokens = int(found[1] or 0), int(found[2])
        elif self._exists(name := path + ".index"):  # it has the end of each document, in tokens
            index = self._storage.open(name)
            if (length := self._storage.status(index).st_size) % 8:
                raise ValueError(f"{name} is not a complete index of datatrove; copy it again")
            width, tokens = 0, int.from_bytes(self._bytes(index, max(length - 8, 0), 8), "little")
        else:
            return None
        width = width or (4 if size > 2 * tokens or (given is not None and given.itemsize == 4) else 2)
        dtype = given if given is not None and given.itemsize == width else numpy.dtype(f"<u{width}")
        return dtype, offset or 0, tokens * width

    def _paths(self, number: int) -> list[str]:
        return [self._shards[number][0].path]

    def _open_shard(self, number: int) -> OpenShard:
        file, part = self._shards[number]
        if not file.is_checked and file.path not in self._checked:
            found = self._describe(file.path, *self._given)
            if found.kind != file.kind:
                raise ValueError(
                    f"{file.path} is not a {file.kind} file like the others; keep each kind in its own directory"
                )
            if (found.dtype, found.offset) != (file.dtype, file.offset):
                raise ValueError(
                    f"{file.path} has another type or header size than {self._files[0].path}, and was released when "
                    "the dataset was opened; run `tfs bucket load` on the directory, and open the dataset again"
                )
            self._checked.add(file.path)
        shard = _TokenShard([file.path], part)
        shard.source, shard.files[0] = file, self._storage.open(file.path)
        return shard

    def _extents(self, shard: Any, first: int, last: int) -> list[tuple[int, int, int]]:
        start, width = shard.source.offset, shard.source.dtype.itemsize
        return [(0, start + first * self.stride * width, start + (last * self.stride + self.length) * width)]

    def _name_in(self, shard: OpenShard, number: int) -> str:
        return f"token {number * self.stride}"

    def _read(self, places: list[tuple[Any, int]]) -> list[Any]:
        import numpy

        ranges = []
        for shard, number in places:
            width = shard.source.dtype.itemsize
            ranges.append((shard.files[0], shard.source.offset + number * self.stride * width, self.length * width))
        contents = self._storage.read_ranges(ranges)
        for shard in {shard for shard, _ in places}:
            self._compare(shard)
        samples = []
        for (shard, _), (_, _, length), data in zip(places, ranges, contents):
            if len(data) != length:
                raise OSError(errno.EIO, "the file has become shorter since the dataset was opened", shard.source.path)
            samples.append(numpy.frombuffer(data, shard.source.dtype).astype(numpy.int64))
        return samples

    def _compare(self, shard: _TokenShard) -> None:
        now = time.monotonic()
        if isinstance(self._storage, MountStorage) or now >= shard.checked + _RECHECK_SECONDS:
            status = self._storage.status(shard.files[0])
            if (status.st_size, status.st_mtime_ns) != (shard.source.size, shard.source.mtime):
                raise ValueError(f"{shard.source.path} has changed since the dataset was opened; open it again")
            shard.checked = now


class _TokenShard(OpenShard):
    source: _TokenFile
    checked = -math.inf  # when the file was last compared with `source`


def _suffix(path: str) -> str:
    return os.path.splitext(path)[1].lower()


def _llm_c_layout(path: str, head: bytes, size: int, given: Any, offset: int | None) -> tuple[Any, int, int] | None:
    """Returns the type, and where the tokens begin and end."""
    import numpy

    magic, version, tokens = _LLM_C_HEADER.unpack_from(head.ljust(_LLM_C_HEADER.size, b"\0"))
    if magic not in _LLM_C_FORMATS:
        return None
    known_version, name = _LLM_C_FORMATS[magic]
    if version != known_version:
        if given is None or offset is None:
            raise ValueError(f"{path} has an llm.c header of the unknown version {version}; give dtype and offset=1024")
        return None
    dtype = numpy.dtype(name)
    # Forks write wider tokens under the same magic number. A narrower type could hide a truncation.
    if given is not None and given.itemsize >= dtype.itemsize and size == _LLM_C_HEADER_BYTES + tokens * given.itemsize:
        dtype = given
    return dtype, max(offset or 0, _LLM_C_HEADER_BYTES), _LLM_C_HEADER_BYTES + tokens * dtype.itemsize


def _npy_layout(path: str, head: bytes) -> tuple[Any, int, int]:
    """Returns the type, and where the tokens begin and end."""
    from numpy.lib import format as npy

    stream = io.BytesIO(head)
    try:
        read_header = npy.read_array_header_1_0 if npy.read_magic(stream) == (1, 0) else npy.read_array_header_2_0
        shape, is_fortran, dtype = read_header(stream)
    except Exception as error:  # NumPy passes on the errors of Python's tokenizer and parser
        raise ValueError(f"{path} has an invalid .npy header: {error}") from None
    if is_fortran and sum(size > 1 for size in shape) > 1:
        raise ValueError(f"{path} is stored in Fortran order; save numpy.ascontiguousarray() of it")
    return dtype, stream.tell(), stream.tell() + math.prod(shape) * dtype.itemsize
