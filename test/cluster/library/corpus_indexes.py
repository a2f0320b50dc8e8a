"""See corpus_indexes.sh."""

import fcntl
import io
import json
import multiprocessing
import os
import pickle
import random
import resource
import shutil
import struct
import subprocess
import tarfile
import unittest
import warnings
from pathlib import Path
from unittest import mock

import numpy

from trainfs._read_ahead import background
from trainfs.datasets import FileDataset, JsonlDataset, ShardDataset, ShardWriter, TarDataset, TokenDataset

MNT, URL = Path(os.environ["MNT"]), f"trainfs://{os.environ['MDS']}/trainfs"
SAMPLES = Path(__file__).parents[2] / "samples"
ROUNDS = 300 if os.environ["TRAINFS_FORM"] == "full" else 40
ROWS = [{"n": number, "text": "é\u2028" * number} for number in range(50)]
LINES = [json.dumps(row, ensure_ascii=False).encode() for row in ROWS]


def everything(dataset):
    return dataset.fetch(range(len(dataset)))


def write_tar(path, members, form=tarfile.GNU_FORMAT):
    with tarfile.open(path, "w", format=form) as tar:
        for name, data in members:
            info = tarfile.TarInfo(name)
            info.size, info.type = len(data or b""), tarfile.SYMTYPE if data is None else tarfile.REGTYPE
            tar.addfile(info, io.BytesIO(data))


def sample(part, number):
    key = f"{'long' * 30}/é%\udcff{part}-{number}"
    return {"__key__": key, "txt": b"%d " % number * 500, "seg.bin": random.Random(number).randbytes(2000)}


def write_part(top, part):
    with ShardWriter(top, part=part, parts=3, shard_size=64 << 10, compress=(None, "lz4", "zstd")[part]) as writer:
        for number in range(40):
            writer.write(sample(part, number))


class Case(unittest.TestCase):
    def setUp(self):
        self.top, self.url = MNT / self.id(), f"{URL}/{self.id()}"
        self.top.mkdir()
        self.random = random.Random(os.environ["TRAINFS_SEED"])

    def tfs(self, *arguments, status=0, says=""):
        done = subprocess.run(["tfs", arguments[0], "--json", *arguments[1:]], capture_output=True, text=True)
        self.assertEqual(done.returncode, status, done.stderr)
        self.assertRegex(done.stderr, says or "^$")
        return None if status else json.loads(done.stdout)

    def corrupt(self, path, read):
        """Whatever happens to the index, the samples are the same or there is an error."""
        good, expected, refused = path.read_bytes(), read(), 0
        for _ in range(ROUNDS):
            bad, at = bytearray(good), self.random.randrange(len(good))
            bad[at] ^= 1 << self.random.randrange(8)
            path.write_bytes(bad[:at] if self.random.random() < 0.2 else bad)
            try:
                self.assertEqual(read(), expected)
            except (ValueError, OSError):
                refused += 1
        self.assertGreater(refused, 0)


class Jsonl(Case):
    def test_spellings_give_the_same_samples(self):
        plain = b"\n".join(LINES)
        forms = [plain, b"\xef\xbb\xbf" + b"\r\n".join(LINES) + b"\r\n", b"\n" + b"\n \n\n".join(LINES) + b"\n", b""]
        for name, content in zip(["a.jsonl", "b%é.JSONL", "c/d.ndjson", "e.jsonl"], forms, strict=True):
            (self.top / name).parent.mkdir(exist_ok=True)
            (self.top / name).write_bytes(content)
        for name in ".hidden.jsonl", "notes.txt", "f.jsonl.gz":
            (self.top / name).write_text("x")
        self.assertEqual(self.tfs("index", self.top, says="f.jsonl.gz: skipped")["samples"], 150)
        for path in self.top, self.url, f"{self.top}/":
            dataset = pickle.loads(pickle.dumps(JsonlDataset(path)))
            self.assertEqual(everything(dataset), ROWS * 3)
            self.assertEqual((dataset[-1], dataset.identity), (ROWS[-1], JsonlDataset(self.top).identity))
            self.assertEqual((dataset.shard_sizes, len(dataset.shard_nodes())), ([50] * 3, 3))
            self.assertRaises(IndexError, dataset.__getitem__, 150)
        self.assertEqual(everything(JsonlDataset(self.top / "a.jsonl")), ROWS)
        with mock.patch("trainfs._dataset.SHARD_BYTES", 200):
            dataset = JsonlDataset(self.top)
        self.assertGreater(len(dataset.shard_sizes), 64)
        self.assertEqual(everything(dataset), ROWS * 3)

    def test_long_lines_and_what_python_writes(self):
        rows = ["x" * 100, {"a": float("-inf"), "b": "\ud83d"}]
        path = self.top / "one.json"
        path.write_bytes(b" " * ((4 << 20) - 50) + "\n".join(map(json.dumps, rows)).encode())
        self.tfs("index", self.top, status=61, says="--suffix")
        self.tfs("index", path)
        self.assertEqual(everything(JsonlDataset(path)), rows)
        self.tfs("index", "--suffix", "json", self.top)
        self.assertEqual(everything(JsonlDataset(self.top)), rows)

    def test_a_broken_line_is_named_and_the_index_stays(self):
        (self.top / "a.jsonl").write_bytes(LINES[1])
        self.assertRaisesRegex(FileNotFoundError, "tfs index", JsonlDataset, self.top)
        self.tfs("index", self.top)
        before = (self.top / ".tfs-index/corpus.json").read_bytes()
        for line in b'{"a": ', b'"\xff"', b"{}\0x", b"{} {}":
            (self.top / "b.jsonl").write_bytes(b"{}\n\n" + line + b"\n{}\n")
            self.tfs("index", self.top, status=74, says="b.jsonl: line 3: ")
        self.assertEqual((self.top / ".tfs-index/corpus.json").read_bytes(), before)
        with open(self.top / ".tfs-index/index.lock", "w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            self.tfs("index", self.top, status=16, says="another tfs index")

    def test_other_forms_of_json_are_named(self):
        path = self.top / "a.json"
        forms = {b"[{},{}]": "array", b"[\n{}]": "array", b"{}\r{}\r": "end in CR", "{}".encode("utf-16"): "UTF-16"}
        for content, words in forms.items():
            path.write_bytes(content)
            self.tfs("index", path, status=74, says=f"a.json: .*{words}")
        (self.top / "b.jsonl").write_text("[{},{}]")
        self.tfs("index", self.top, says="(?s)a.json: skipped.*--suffix.*b.jsonl: the file is one JSON array")

    def test_changes_are_noticed(self):
        path, other = self.top / "a.jsonl", self.top / "b.jsonl"
        path.write_text("1\n2\n")
        self.tfs("index", self.top)
        identity, status = JsonlDataset(self.top).identity, path.stat()
        other.write_text("3\n")
        self.assertRaisesRegex(ValueError, "b.jsonl has been added", JsonlDataset, self.url)
        self.assertEqual(self.tfs("index", self.top)["unchanged_files"], 1)
        self.assertNotEqual(JsonlDataset(self.top).identity, identity)
        other.write_text("33\n")
        self.assertRaisesRegex(ValueError, "b.jsonl has changed", JsonlDataset, self.top)
        other.unlink()
        self.assertRaisesRegex(ValueError, "b.jsonl has been removed", JsonlDataset, self.top)
        self.tfs("index", self.top)
        path.write_text("1\n7\n")
        self.assertWarnsRegex(UserWarning, "modified or copied", JsonlDataset, self.top)
        os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))
        self.assertRaisesRegex(OSError, "line 2.*--force", everything, JsonlDataset(self.top))
        self.tfs("index", "--force", self.top)
        self.assertEqual(everything(JsonlDataset(self.top)), [1, 7])
        self.assertEqual(len(list(self.top.glob(".tfs-index/*.bidx"))), 1)

    def test_all_datasets_share_the_limit_of_open_files(self):
        Path("many").mkdir()
        for number in range(40):
            Path(f"many/{number:02}.jsonl").write_text(str(number))
        self.tfs("index", "many")
        limits, before = resource.getrlimit(resource.RLIMIT_NOFILE), len(os.listdir("/proc/self/fd"))
        self.addCleanup(resource.setrlimit, resource.RLIMIT_NOFILE, limits)
        resource.setrlimit(resource.RLIMIT_NOFILE, (2 * before + 64, limits[1]))
        datasets = [JsonlDataset("many") for _ in range(5)]
        with mock.patch("resource.setrlimit", side_effect=ValueError):  # as at the hard limit
            self.assertEqual([everything(each) for each in datasets * 2], [list(range(40))] * 10)
        everything(datasets[0])
        self.assertEqual(resource.getrlimit(resource.RLIMIT_NOFILE)[0], min(limits[1], 16384))
        del datasets
        self.assertLessEqual(len(os.listdir("/proc/self/fd")), before)

    def test_an_index_elsewhere_and_its_corruption(self):
        (self.top / "a.jsonl").write_bytes(b"\n".join(LINES[:5]))
        self.tfs("index", "--output", "elsewhere", self.top)
        self.assertEqual(os.listdir(self.top), ["a.jsonl"])
        self.assertEqual(everything(JsonlDataset(self.url, index="elsewhere")), ROWS[:5])
        self.corrupt(*Path("elsewhere").glob("*.bidx"), lambda: everything(JsonlDataset(self.top, index="elsewhere")))


class Tars(Case):
    def test_each_format(self):
        keys = ["a", f"{'d' * 90}/{'n' * 60}", "./é.x/b"]
        members = [(f"{key}.{kind}", key.encode() * size) for key in keys for kind, size in (("JPG", 99), ("a.b", 0))]
        for form in tarfile.USTAR_FORMAT, tarfile.GNU_FORMAT, tarfile.PAX_FORMAT:
            write_tar(self.top / f"{form}.tar", [("README", b"x"), *members, ("link.jpg", None)], form)
        (self.top / "both.tar").write_bytes((self.top / "1.tar").read_bytes() * 2)
        self.tfs("index", self.top, says="(?s)0.tar: 2 members, such as 'README'.*both.tar.*not adjacent")
        expected = [{"__key__": key, "jpg": key.encode() * 99, "a.b": b""} for key in keys]
        for path in self.top, self.url:
            self.assertEqual(everything(TarDataset(path)), expected * 5)
        self.assertEqual(TarDataset(self.top, types=".A.B")[0], {"__key__": "a", "a.b": b""})
        self.assertRaisesRegex(ValueError, "no such jsonl file", JsonlDataset, self.top)

    def test_merged_samples_are_reported_in_every_run(self):
        names = [f"{key}.{number}.jpg" for key in ("c%41t", "d\udcffg") for number in range(3)]
        write_tar(self.top / "a.tar", [(name, b"x") for name in [*names, "e.jpg", "e.seg.png"]])
        for unchanged in 0, 1, 1:
            result = self.tfs("index", self.top, says="a.tar: 2 samples, such as 'c%41t', .*--key-end last-dot")
            self.assertEqual((result["samples"], result["unchanged_files"], result["warnings"]), (3, unchanged, 1))
        self.assertEqual(len(TarDataset(self.top)), 3)

    def test_sizes_in_base_256_and_in_pax_headers(self):
        info = tarfile.TarInfo("a.txt")
        block = bytearray(info.tobuf(tarfile.GNU_FORMAT))
        block[124:136], block[148:156] = b"\x80" + (3).to_bytes(11, "big"), b" " * 8
        block[148:155] = b"%06o\0" % sum(block)
        info.name, info.pax_headers = "b.txt", {"size": "3"}
        content = block + b"one".ljust(512, b"\0") + info.tobuf(tarfile.PAX_FORMAT) + b"two".ljust(1536, b"\0")
        (self.top / "a.tar").write_bytes(content)
        self.tfs("index", self.top)
        self.assertEqual([each["txt"] for each in everything(TarDataset(self.top))], [b"one", b"two"])

    def test_it_reads_ahead_only_files_that_are_mostly_of_the_wanted_types(self):
        Path("parts").mkdir()
        members = [(f"{key}.{kind}", bytes(size)) for key in range(40) for kind, size in (("jpg", 20000), ("txt", 2))]
        for name, data in members:
            Path("parts", name).write_bytes(data)
        write_tar("all.tar", members)
        self.tfs("index", "all.tar")
        self.tfs("pack", "parts", "joined")
        self.tfs("pack", "--split-by-type", "parts", "split")
        for kind, path in (TarDataset, "all.tar"), (ShardDataset, "joined"), (ShardDataset, "split"):
            for types in "jpg", "txt":
                dataset = kind(path, types=types)
                with mock.patch("trainfs._storage.MountStorage.read_ahead") as advised:
                    self.assertEqual(everything(dataset), everything(dataset))
                    background.wait(60)
                self.assertEqual(advised.call_count, types == "jpg" or path == "split", (path, types))

    def test_bad_files(self):
        path = Path("a.tar")
        write_tar(path, [("a.txt", b"1"), ("a.TXT", b"2")])
        self.tfs("index", path, status=74, says="'a.TXT' occurs twice")
        write_tar(path, [("a.txt", b"one"), ("b.txt", b"two" * 300)])
        good = path.read_bytes()
        for bad, words in (good[:1024], "end marker"), (good[:1700], "ends inside"), (b"x" + good[1:], "invalid tar"):
            path.write_bytes(bad)
            self.tfs("index", path, status=74, says=f"a.tar: at byte .*{words}")
        path.write_bytes(good)
        self.tfs("index", path)
        dataset = TarDataset(path)
        everything(dataset)
        path.write_bytes(good.replace(b"one", b"One"))
        self.assertRaisesRegex(OSError, "mismatch in a.txt.*has changed", everything, dataset)
        path.write_bytes(good)
        self.tfs("index", path)
        self.corrupt(*Path(".a.tar.tfs-index").glob("*.bidx"), lambda: everything(TarDataset(path)))


class Patterns(Case):
    NAMES = ("a/08.jsonl", "a/09.jsonl", "a/10.jsonl", "a/b/08.jsonl", "c[1]{x,y}/é.jsonl", "a/.h/08.jsonl")
    CASES = (
        (["a/*.jsonl"], [0, 1, 2]),
        (["a/{10..08}.jsonl"], [2, 1, 0]),
        (["{a/b,a}/0[^9].jsonl"], [3, 0]),
        (["**/08.jsonl"], [0, 3]),
        (["a/**"], [0, 1, 2, 3]),
        (["a/*/"], [3]),
        (["c[1]{x,y}/?.jsonl", "a/b", "a/b/08.jsonl"], [4, 3]),
    )

    def setUp(self):
        super().setUp()
        for number, name in enumerate(self.NAMES):
            (self.top / name).parent.mkdir(exist_ok=True)
            (self.top / name).write_text(f"{number}" + "\n" * number)

    def check(self, patterns, expected, **options):
        for root in self.top, self.url:
            dataset = JsonlDataset([f"{root}/{each}" for each in patterns], **options)
            self.assertEqual(everything(dataset), expected, patterns)

    def test_the_command_and_the_datasets_find_the_same_files(self):
        for patterns, expected in self.CASES:
            paths = [f"{self.top}/{each}" for each in patterns]
            self.assertEqual(self.tfs("index", "-o", "selected", *paths)["files"], len(expected), patterns)
            self.check(patterns, expected, index="selected")
            self.tfs("index", *paths)
            self.check(patterns, expected)
            for index in list(self.top.rglob(".*tfs-index*")):
                shutil.rmtree(index)
        for pattern, words in ("a/{08..11}.jsonl", "11.jsonl"), ("*/*.tar", "no file matches"):
            self.tfs("index", self.top / pattern, status=2, says=words)
            self.assertRaisesRegex(FileNotFoundError, words, JsonlDataset, f"{self.url}/{pattern}")
        self.tfs("index", "{0..9999}{0..9999}", status=7, says="braces")
        for paths, words in ("{0..9999}{0..9999}", "braces"), ([], "empty"), ([self.top, self.url], "one dataset"):
            self.assertRaisesRegex(ValueError, words, JsonlDataset, paths)

    def test_the_index_of_a_directory_serves_all_below_it(self):
        self.tfs("index", self.top)
        self.tfs("index", "-o", "above", self.top)
        for patterns, expected in self.CASES:
            self.check(patterns, expected)
            self.check(patterns, expected, index="above")
        self.assertEqual(JsonlDataset(self.top / "**/*.jsonl").identity, JsonlDataset(self.top).identity)

    def test_selections_add_up_and_the_current_index_wins(self):
        self.tfs("index", self.top / "a/0*")
        self.assertRaisesRegex(ValueError, "10.jsonl: the index has no", JsonlDataset, self.top / "a")
        self.tfs("index", self.top / "a/10.jsonl")
        (self.top / "a/10.jsonl").write_text("7")
        self.tfs("index", self.top / "a/{10,b/08}.jsonl")
        self.check(["a"], [0, 1, 7, 3])
        (self.top / "a/09.jsonl").unlink()
        for root in self.top, self.url:
            self.assertRaisesRegex(ValueError, "09.jsonl has been removed", JsonlDataset, f"{root}/a")

    def test_a_directory_keeps_its_indexed_files_of_other_suffixes(self):
        below = self.top / "a/b"
        (below / "1.json").write_text("8")
        self.tfs("index", "-o", "suffixes", below / "*")
        self.check(["a/b"], [3, 8], index="suffixes")
        self.tfs("index", self.top, says="1.json")
        self.tfs("index", "--suffix", "json", below)
        (below / "2.json").write_text("9")
        self.assertRaisesRegex(ValueError, "json has been added", JsonlDataset, below)
        (below / ".tfs-index/corpus.json").write_text("{")
        self.assertRaisesRegex(ValueError, "not an index", JsonlDataset, below)

    def test_files_of_one_name_size_and_time(self):
        for number, name in enumerate(["a/08.jsonl", "a/b/08.jsonl"]):
            (self.top / name).write_text(str(number))
            os.utime(self.top / name, (1, 1))
        self.tfs("index", "-o", "twins", self.top / "a")
        self.check(["a/**/08.jsonl"], [0, 1], index="twins")

    def test_files_and_packed_directories(self):
        for number in "08", "09":
            self.tfs("pack", "--jsonl", "rows", self.top / f"a/{number}.*", self.top / f"packed{number}")
        (self.top / "packed09/shard-000000-000000.bidx").unlink()
        os.mkfifo(self.top / "a/1.fifo")
        for root in self.top, self.url:
            self.assertEqual([each["json"] for each in everything(ShardDataset(f"{root}/packed*"))], [b"0", b"1"])
            self.assertRaisesRegex(NotADirectoryError, "TarDataset", ShardDataset, f"{root}/packed08/*.tar")
            with self.assertWarnsRegex(UserWarning, "1.fifo is a special file"):
                self.assertEqual(FileDataset(f"{root}/*/1*").files, ["a/10.jsonl"])
            found = everything(FileDataset([f"{root}/a/b", f"{root}/a/**/08.*"]))
            self.assertEqual({each["__key__"]: int(each["data"]) for each in found}, {"08.jsonl": 0, "b/08.jsonl": 3})


class Tokens(Case):
    tokens = numpy.arange(60000, 60103, dtype="<u2")

    def write_megatron(self, prefix):
        self.tokens.tofile(f"{prefix}.bin")
        fields = (b"MMIDIDX", 1, 8, 2, 3, 100, 3, 0, 200, 0, 1, 2)
        Path(f"{prefix}.idx").write_bytes(struct.pack("<9sQBQQ2i2q3q", *fields))

    def test_each_format(self):
        self.write_megatron(self.top / "m")
        numpy.save(self.top / "n.npy", self.tokens.astype(">i4"))
        (self.top / "raw").write_bytes(b"head" + self.tokens.tobytes())
        windows = [self.tokens[at : at + 11].tolist() for at in range(0, 100, 10)]
        for root in self.top, self.url:
            for name, options in [*((each, {}) for each in ("m", "m.bin", "m.idx", "n.npy")), ("raw", {"offset": 4})]:
                dataset = TokenDataset(f"{root}/{name}", 11, stride=10, dtype="uint16" if options else None, **options)
                self.assertEqual([each.tolist() for each in everything(dataset)], windows)
            self.assertRaisesRegex(ValueError, "Megatron files such as .*m.bin and NumPy", TokenDataset, root, 50)
        (self.top / "n.npy").unlink()
        self.write_megatron(self.top / "n")
        for root in self.top, self.url:
            dataset = TokenDataset(root, 50)
            self.assertEqual((len(dataset), dataset[3].dtype, dataset[3][0]), (4, numpy.int64, 60050))
            self.assertEqual(dataset.identity, TokenDataset(self.top, 50).identity)
        self.assertNotEqual(dataset.identity, TokenDataset(self.top, 51).identity)

    def test_the_header_of_llm_c(self):
        def write(magic, version, dtype):
            header = struct.pack("<3i", magic, version, 103).ljust(1024, b"\0")
            Path("c.bin").write_bytes(header + self.tokens.astype(dtype).tobytes())

        for magic, version, dtype, wrong in (20240520, 1, "<u2", "<u4"), (20240801, 7, "<u4", "<u2"):
            write(magic, version, dtype)
            self.tokens.astype(dtype).tofile("plain")
            for options in {}, {"dtype": dtype, "offset": 1024}:
                dataset = TokenDataset("c.bin", 103, **options)
                self.assertEqual(dataset[0].tolist(), self.tokens.tolist())
                self.assertEqual(dataset.identity, TokenDataset("plain", 103, dtype=dtype).identity)
            self.assertRaisesRegex(ValueError, "leave out dtype", TokenDataset, "c.bin", 4, dtype=wrong, offset=1024)
            os.truncate("c.bin", 1100)
            self.assertRaisesRegex(ValueError, "truncated", TokenDataset, "c.bin", 4, dtype=dtype, offset=1024)
        write(20240520, 1, "<u4")
        self.assertRaisesRegex(ValueError, "check dtype", TokenDataset, "c.bin", 4)
        self.assertEqual(TokenDataset("c.bin", 4, dtype="uint32")[1][0], 60004)
        write(20240520, 2, "<u2")
        self.assertRaisesRegex(ValueError, "unknown version", TokenDataset, "c.bin", 4)

    def test_datatrove_and_patterns(self):
        for width in 2, 4:
            for name in "a", "b":
                self.tokens.astype(f"<u{width}").tofile(self.top / f"{name}.ds")
            (self.top / "a.ds.metadata").write_text(f"gpt2|{width}\n103\n103 T")
            (self.top / "b.ds.index").write_bytes(struct.pack("<2Q", 3, 103))
            for path in self.top, f"{self.url}/*":
                self.assertEqual([each[0] for each in everything(TokenDataset(path, 50))], [60000, 60050] * 2)
            for path in self.top.glob("*.ds"):
                os.truncate(path, 100 * width)
                self.assertRaisesRegex(ValueError, "truncated", TokenDataset, path, 4)
        for name in "m0", "m1":
            self.write_megatron(self.top / name)
        for pattern in "m{0..1}", "m*":
            self.assertEqual(len(TokenDataset(self.top / pattern, 50)), 4)
        self.assertWarnsRegex(UserWarning, ".ds files are left out", TokenDataset, self.top, 50)

    def test_no_file_is_taken_or_left_out_silently(self):
        for name in "a.bin", "a.pkl", "b.ds.index":
            self.tokens.tofile(self.top / name)
        self.assertRaisesRegex(ValueError, "also .*a.pkl", TokenDataset, self.top / "a*", 4, dtype="uint16")
        self.assertRaisesRegex(FileNotFoundError, "b.ds", TokenDataset, self.top / "*.[bd]*", 4, dtype="uint16")
        (self.top / "more").symlink_to("..")
        (self.top / "loop").symlink_to("loop")
        for root in self.top, self.url:
            self.assertWarnsRegex(UserWarning, "more is a link", TokenDataset, root, 4, dtype="uint16")

    def test_the_caches_of_megatron_are_not_tokens(self):
        self.write_megatron(self.top / "web")
        (self.top / "web/cache/GPTDataset_indices").mkdir(parents=True)
        for name in "web/cache/GPTDataset_indices/0a-GPTDataset-train-sample_index", "web_train_indexmap_9ns_doc_idx":
            numpy.save(self.top / name, numpy.arange(500))
        for path in self.top, self.top / "web", self.url, f"{self.url}/web":
            self.assertEqual([each[0] for each in everything(TokenDataset(path, 50))], [60000, 60050])
        self.tokens.tofile(self.top / "raw.bin")
        self.assertRaisesRegex(ValueError, "raw files .* and Megatron", TokenDataset, self.top, 50, dtype="uint16")

    def test_it_reads_ahead_only_the_span_that_is_in_use(self):
        Path("zeros").write_bytes(bytes(1 << 20))
        for wanted in True, False:
            dataset = TokenDataset("zeros", 1024, dtype="uint8", read_ahead=wanted)
            with mock.patch("trainfs._storage.MountStorage.read_ahead") as advised:
                dataset.fetch(range(256, 512, 17))
                advised.assert_not_called()
                for _ in range(2):
                    dataset.fetch(range(256, 512))
                background.wait(60)
            self.assertEqual([call.args[1:] for call in advised.call_args_list], [(256 << 10, 256 << 10)] * wanted)

    def test_wrong_guesses_and_changes_are_refused(self):
        self.write_megatron("m")
        self.tokens.tofile("raw.bin")
        self.assertRaisesRegex(ValueError, "give its type", TokenDataset, "raw.bin", 4)
        self.assertRaisesRegex(ValueError, "whole number", TokenDataset, "raw.bin", 4, dtype="int32")
        self.assertRaisesRegex(ValueError, "not int16", TokenDataset, "m", 4, dtype="int16")
        self.assertRaisesRegex(ValueError, "at least 200 tokens", TokenDataset, "m", 200)
        dataset = TokenDataset("raw.bin", 4, dtype="uint16")
        identity, _ = dataset.identity, dataset[0]
        self.tokens[::-1].tofile("raw.bin")
        os.utime("raw.bin", (1, 1))
        self.assertRaisesRegex(ValueError, "has changed", everything, dataset)
        self.assertNotEqual(TokenDataset("raw.bin", 4, dtype="uint16").identity, identity)
        self.corrupt(Path("m.idx"), lambda: numpy.array(everything(TokenDataset("m", 50))).tolist())
        numpy.save("n.npy", self.tokens)
        os.truncate("n.npy", 200)
        self.assertRaisesRegex(ValueError, "has 200 bytes", TokenDataset, "n.npy", 4)


class Shards(Case):
    def test_stored_samples(self):
        for name in "shards1", "indexes1":
            shutil.unpack_archive(SAMPLES / f"{name}.tar.gz")
        packed = Path("shards1/packed")
        old = ShardDataset(packed, verify=True)
        expected = everything(old)
        self.assertEqual(self.tfs("index", packed)["samples"], 4)
        binary = packed / "shard-000000.bidx"
        self.assertEqual(binary.read_bytes(), Path("indexes1/shard-000000.bidx").read_bytes())
        self.corrupt(binary, lambda: everything(ShardDataset(packed)))
        self.tfs("pack", "--verify", packed, status=74, says="bidx: it differs.*tfs index")
        self.assertEqual(self.tfs("index", packed)["unchanged_files"], 0)
        self.tfs("pack", "--verify", packed)
        binary.unlink()
        (packed / "shard-000000.idx").unlink()
        new = ShardDataset(packed, index="indexes1", verify=True)
        self.assertEqual((everything(new), new.identity), (expected, old.identity))
        with warnings.catch_warnings(action="ignore"):  # the archive rounds the times
            self.assertEqual(everything(JsonlDataset("indexes1/corpus")), [{"a": 1}, ["é"]])
            self.assertEqual(everything(TarDataset("indexes1/corpus")), [{"__key__": "k", "txt": b"text"}])

    def test_pack_writes_binary_indexes(self):
        Path("loose").mkdir()
        for number in range(40):
            Path(f"loose/{number:02}.txt").write_text(str(number))
        self.tfs("pack", "--no-shuffle", "loose", self.top)
        (self.top / "shard-000000.idx").unlink()
        for path in self.top, self.url:
            dataset = ShardDataset(path)
            self.assertEqual([int(dataset[at]["txt"]) for at in range(40)], list(range(40)))
        self.assertEqual(FileDataset("loose").identity, FileDataset(Path("loose").resolve()).identity)
        self.assertNotEqual(FileDataset("loose").identity, FileDataset("loose", ["00.txt"]).identity)

        class Augmented(ShardDataset):
            def __getitem__(self, index):
                return super().__getitem__(index)["txt"] * 2

        self.assertEqual(Augmented(self.top).__getitems__([1, 2]), [b"11", b"22"])

    def test_many_processes_write_one_dataset(self):
        with self.assertRaises(KeyError), ShardWriter(self.top, part=2, parts=3, shard_size=64 << 10) as writer:
            self.assertRaisesRegex(OSError, "another writer", ShardWriter, self.top, part=2, parts=3)
            for _ in range(4):
                writer.write({"bin": bytes(70000)})
            raise KeyError
        with multiprocessing.get_context("fork").Pool(2) as pool:
            pool.starmap(write_part, [(self.top, 0), (self.top, 1)])
        self.assertRaisesRegex(ValueError, r"not complete, such as \[2\]", ShardWriter.finish, self.top)
        write_part(self.top, 2)
        self.assertEqual(ShardWriter.finish(self.top), 120)
        expected = [sample(part, number) for part in range(3) for number in range(40)]
        self.assertEqual(everything(ShardDataset(self.url, verify=True)), expected)
        self.assertEqual(self.tfs("pack", "--verify", self.top)["shards"], len(list(self.top.glob("*.tar"))))
        self.assertRaises(FileExistsError, ShardWriter, self.top)

    def test_numpy_values_and_one_name_for_each_type(self):
        values = {"cls": numpy.int64(3), "score": numpy.float32(0.5), "json": {numpy.uint8(1): [numpy.bool_(True)]}}
        for codec in "lz4", "zstd":
            with ShardWriter(self.top / codec, compress=codec) as writer:
                for size in 0, 999:
                    writer.write({**values, "txt": "a" * size, "jpg": bytes(size)})
                self.assertRaises(TypeError, writer.write, {"npy": numpy.arange(1)})
            first = ShardDataset(self.top / codec, verify=True)[0]
            self.assertEqual([first[kind] for kind in (*values, "txt")], [b"3", b"0.5", b'{"1": [true]}', b""])
            with tarfile.open(*self.top.glob(f"{codec}/*.tar")) as tar:
                self.assertEqual(len({name.partition(".")[2] for name in tar.getnames()}), 5)
            self.tfs("pack", "--verify", self.top / codec)

    def test_the_writer_refuses_what_would_be_read_differently(self):
        self.assertRaisesRegex(ValueError, "URL", ShardWriter, self.url)
        with ShardWriter(self.top) as writer:
            writer.write({"__key__": "k", "json": {"a": 1}, "cls": 3})
            for key in "k", "a.b", "../a", "", 7:
                self.assertRaises(ValueError, writer.write, {"__key__": key, "txt": ""})
            self.assertRaises(ValueError, writer.write, {"txt": "", "TXT": ""})
            self.assertRaises(TypeError, writer.write, {"txt": None})
        self.assertEqual(everything(ShardDataset(self.top)), [{"__key__": "k", "json": b'{"a": 1}', "cls": b"3"}])


unittest.main()
