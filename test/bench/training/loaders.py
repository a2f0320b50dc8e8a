"""Workloads that read or unpack a data set. A library is imported only if a selected row needs it."""

import importlib
import io
import json
import os
import subprocess
import tarfile
from pathlib import Path

import numpy
from samples import MB, Sample, Workload, WrongDataError, checksum, random_bytes


class NumpySamples(Workload):
    """One uncompressed .npz file for each sample, as in 3D medical imaging."""

    def __init__(self, scale: float, count: int, size_bytes: int) -> None:
        super().__init__(scale)
        self.sample_count, self.sample_bytes = self.files(count, size_bytes, least=self.processes)
        for module in ("zipfile", "encodings.cp437"):  # numpy.load would import them in the timed part.
            importlib.import_module(module)

    def generate(self, source: Path, random: numpy.random.Generator) -> list[Sample]:
        samples = []
        for index in range(self.sample_count):
            path, volume = source / f"case_{index:05d}.npz", random_bytes(random, self.sample_bytes)
            numpy.savez(path, x=volume, y=numpy.array([index]))
            samples.append(Sample(path.name, path.stat().st_size, checksum(volume)))
        return samples

    def run(self, root: Path, samples: list[Sample], epoch: int) -> None:
        for sample in samples:
            with numpy.load(root / sample.path) as arrays:
                sample.expect(checksum(arrays["x"]))


class ImageFolder(Workload):
    """One directory of JPEG files for each class. Files are listed and decoded as torchvision's ImageFolder does."""

    processes = 4
    counts_bytes = False
    CLASSES = 20
    WIDTH, HEIGHT = 500, 375

    def __init__(self, scale: float) -> None:
        super().__init__(scale)
        self.image = importlib.import_module("PIL.Image")
        self.image.preinit()  # Imports the JPEG plugin.

    def generate(self, source: Path, random: numpy.random.Generator) -> list[Sample]:
        samples = []
        for index in range(self.count(1500, least=self.processes)):
            # Noise of this amplitude gives files of about 100 kB, like those of ImageNet.
            noise = random_bytes(random, self.WIDTH * self.HEIGHT * 3) // 3
            name = f"class_{index % self.CLASSES:03d}/{index:07d}.jpg"
            path = source / name
            path.parent.mkdir(exist_ok=True)
            self.image.fromarray(noise.reshape(self.HEIGHT, self.WIDTH, 3)).save(path, quality=90)
            samples.append(Sample(name, path.stat().st_size, self.decode(path)))
        return samples

    def decode(self, path: Path) -> int:
        with open(path, "rb") as file:
            return checksum(self.image.open(file).convert("RGB").tobytes())

    def begin(self, root: Path, samples: list[Sample]) -> None:
        classes = sorted(entry.name for entry in os.scandir(root) if entry.is_dir())
        found = [f"{label}/{name}" for label in classes for _, _, names in os.walk(root / label) for name in names]
        if sorted(found) != sorted(sample.path for sample in samples):
            raise WrongDataError(f"{root} lists other files than the {len(samples)} that were written")

    def run(self, root: Path, samples: list[Sample], epoch: int) -> None:
        for sample in samples:
            sample.expect(self.decode(root / sample.path))


class WebDatasetShards(Workload):
    """Tar shards of image-sized records. The records are not decoded; ImageFolder covers that."""

    RECORD_BYTES = 110_000

    def __init__(self, scale: float) -> None:
        super().__init__(scale)
        self.webdataset = importlib.import_module("webdataset")

    def generate(self, source: Path, random: numpy.random.Generator) -> list[Sample]:
        count, shard_bytes = self.files(4, 128 * MB, least=self.processes)
        samples = []
        for shard in range(count):
            path, total = source / f"train-{shard:04d}.tar", 0
            with self.webdataset.TarWriter(str(path), mtime=0) as writer:
                for index in range(max(1, shard_bytes // self.RECORD_BYTES)):
                    record = random_bytes(random, self.RECORD_BYTES).tobytes()
                    writer.write({"__key__": f"{shard:04d}{index:06d}", "bin": record, "cls": index % 1000})
                    total = checksum(record, total)
            samples.append(Sample(path.name, path.stat().st_size, total))
        return samples

    def run(self, root: Path, samples: list[Sample], epoch: int) -> None:
        totals = {str(root / sample.path): 0 for sample in samples}
        for record in self.webdataset.WebDataset(list(totals), shardshuffle=False):
            totals[record["__url__"]] = checksum(record["bin"], totals[record["__url__"]])
        for sample in samples:
            sample.expect(totals[str(root / sample.path)])


class MappedTokens(Workload):
    """Sequences at random offsets of one numpy.memmap of 16-bit tokens, as in language model pretraining."""

    item = "sample"
    counts_bytes = False
    NAME = "tokens.bin"
    SEQUENCE_TOKENS = 1024

    def generate(self, source: Path, random: numpy.random.Generator) -> list[Sample]:
        with open(source / self.NAME, "wb") as file:
            for _ in range(self.count(1024, least=1)):
                file.write(random_bytes(random, 1 << 20))
        tokens = numpy.memmap(source / self.NAME, numpy.uint16, "r")
        length = self.SEQUENCE_TOKENS
        starts = random.choice(len(tokens) // length, self.count(1500, least=self.processes), replace=False) * length
        return [Sample(self.NAME, 2 * length, checksum(tokens[at : at + length]), 2 * at) for at in starts.tolist()]

    def run(self, root: Path, samples: list[Sample], epoch: int) -> None:
        tokens = numpy.memmap(root / self.NAME, numpy.uint16, "r")
        for sample in samples:
            start = sample.offset // 2
            sample.expect(checksum(numpy.array(tokens[start : start + self.SEQUENCE_TOKENS])))


class IndexedLines(Workload):
    """Random lines of one JSONL file, with an index of their offsets in memory and Python's default buffering."""

    item = "sample"
    counts_bytes = False
    NAME = "train.jsonl"

    def generate(self, source: Path, random: numpy.random.Generator) -> list[Sample]:
        count = self.count(512_000, least=1000)
        wanted = set(random.choice(count, self.count(1500, least=self.processes), replace=False).tolist())
        samples, offset = [], 0
        with open(source / self.NAME, "wb") as file:
            for index, length in enumerate(random.integers(137, 337, count).tolist()):
                text = random_bytes(random, length).tobytes().hex().encode()
                line = b'{"id": %d, "text": "%s"}\n' % (index, text)
                if index in wanted:
                    samples.append(Sample(self.NAME, len(line), checksum(text), offset))
                offset += file.write(line)
        return samples

    def run(self, root: Path, samples: list[Sample], epoch: int) -> None:
        with open(root / self.NAME, "rb") as file:
            for sample in samples:
                file.seek(sample.offset)
                sample.expect(checksum(json.loads(file.readline())["text"].encode()))


class Untar(Workload):
    """The tar program unpacks a local archive of small files into a new directory, without fsync."""

    processes = 1
    counts_bytes = False
    writes = True
    NAME = "files.tar"
    FILES_PER_DIRECTORY = 50

    def generate(self, source: Path, random: numpy.random.Generator) -> list[Sample]:
        samples = []
        with tarfile.open(source / self.NAME, "w", format=tarfile.GNU_FORMAT) as archive:
            for index, size in enumerate(random.integers(1 << 10, 32 << 10, self.count(600, least=2)).tolist()):
                folder = tarfile.TarInfo(f"{index // self.FILES_PER_DIRECTORY:03d}")
                if index % self.FILES_PER_DIRECTORY == 0:
                    folder.type, folder.mode = tarfile.DIRTYPE, 0o755
                    archive.addfile(folder)
                member, data = tarfile.TarInfo(f"{folder.name}/{index:06d}.bin"), random_bytes(random, size)
                member.size = size
                archive.addfile(member, io.BytesIO(data.tobytes()))
                samples.append(Sample(member.name, size, checksum(data)))
        return samples

    def prepare(self, source: Path, samples: list[Sample]) -> None:
        self.archive = source / self.NAME

    def run(self, root: Path, samples: list[Sample], epoch: int) -> None:
        target = root / f"epoch{epoch}"
        target.mkdir()
        # These options select what tar does for a user other than root.
        options = ["--no-same-owner", "--no-same-permissions", "--warning=no-timestamp"]
        subprocess.run(["tar", "-xf", self.archive, "-C", target, *options], check=True)

    def verify(self, root: Path, samples: list[Sample], epoch: int) -> None:
        for sample in samples:
            sample.expect(checksum((root / f"epoch{epoch}" / sample.path).read_bytes()))
