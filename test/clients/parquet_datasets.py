"""See parquet_datasets.sh."""

import datetime
import decimal
import multiprocessing
import os
import pickle
import random
import signal
import unittest
import warnings
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from unittest import mock

import pyarrow as pa
import pyarrow.parquet as pq

from trainfs import _parquet, _parquet_cache
from trainfs.datasets import ParquetDataset

SEED = int(os.environ["TRAINFS_SEED"])
FORK, SPAWN = map(multiprocessing.get_context, ["fork", "spawn"])
ROWS, GROUP_ROWS = 4000, 50
CARD = """---
configs:
- config_name: no
  data_files:
  - {split: train, path: "x/a*"}
  - {split: holdout, path: en/dev.parquet}
  - {split: holdout, path: ["**/[b].parquet"]}
- {config_name: en, data_dir: en, default: true}
- {config_name: absent, data_files: "y/*"}
---
"""


def row(number):
    return {"id": number, "text": f"{number:08}" * 100}


def everything(dataset):
    return dataset.fetch(range(len(dataset)))


def decoded_rows(dataset):
    return dataset._cache._words[_parquet_cache._ROWS]


def cache_bytes(dataset):
    return os.fstat(dataset._cache._descriptor).st_blocks * 512


def read_at_random(dataset, seed):
    warnings.simplefilter("ignore")
    indices = random.Random(seed).sample(range(ROWS), 400)
    with ThreadPoolExecutor(4) as pool:
        batches = pool.map(dataset.fetch, [indices[at : at + 20] for at in range(0, len(indices), 20)])
    assert [sample for batch in batches for sample in batch] == list(map(row, indices))


class Case(unittest.TestCase):
    def setUp(self):
        warnings.filterwarnings("error", category=UserWarning)
        self.root, self.url = Path(os.environ["MNT"], self.id()), f"{os.environ['URL']}/{self.id()}"

    def write(self, name, table=None, **options):
        """By default, a file has one row with its own name."""
        path = self.root / f"{name}.parquet"
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("wb") as file:
            pq.write_table(pa.table({"name": [name]} if table is None else table), file, **options)
        return path

    def names(self, below="", **options):
        rows = everything(ParquetDataset(self.root / below, **options))
        self.assertEqual(everything(ParquetDataset(f"{self.url}/{below}", **options)), rows)
        return [each["name"] for each in rows]

    def refused(self, message, below="", **options):
        for path in (self.root / below, f"{self.url}/{below}"):
            with self.assertRaisesRegex((OSError, ValueError), message):
                everything(ParquetDataset(path, **options))


class Values(Case):
    def test_types_equal_pyarrow(self):
        draw = random.Random(SEED)
        kinds = [
            *((kind, [0, -128, 127]) for kind in ("int8", "int16", "int32", "int64", "float", "double")),
            *((f"uint{bits}", [0, 2**bits - 1]) for bits in (8, 16, 32, 64)),
            *((kind, ["", "ä\0", "x" * 900]) for kind in ("string", "large_string", "binary", "large_binary")),
            *((kind(pa.uint16()), [[], [1, 65535, 3]]) for kind in (pa.list_, pa.large_list)),
            *[("bool", [True, False]), ("null", [None]), ("string", [""]), ("string", [None])],
            (pa.list_(pa.int64()), [[None, 1], []]),
            (pa.list_(pa.float32()), [[]]),
            (pa.binary(2), [b"ab"]),
            (pa.dictionary(pa.int8(), pa.string()), ["a", "b"]),
            (pa.map_(pa.string(), pa.int8()), [[("a", 1)], []]),
            (None, [{"bytes": b"\xff", "path": "p"}]),
            (None, [[{"role": "user", "content": "hi"}]]),
            *[(None, [datetime.datetime(2020, 1, 2)]), (None, [decimal.Decimal("1.25")])],
        ]
        table = {
            f"c{number}.{len(null)}": pa.array(draw.choices(values + null, k=70), kind)
            for number, (kind, values) in enumerate(kinds)
            for null in ([], [None])
        }
        styles = [{}, {"use_dictionary": False, "compression": "zstd"}, {"data_page_version": "2.0"}]
        styles.append({"dictionary_pagesize_limit": 10, "write_batch_size": 4})
        paths = [self.write(str(at), table, row_group_size=33, **style) for at, style in enumerate(styles)]
        expected = [each for path in paths for each in pq.ParquetFile(path).read().to_pylist()]
        for path in (self.root, self.url, paths, f"{self.url}/*.parquet"):
            self.assertEqual(everything(dataset := ParquetDataset(path)), expected)
        self.assertEqual(pickle.loads(pickle.dumps(dataset))[-1], expected[-1])
        self.assertTrue(dataset.sample_name(110).endswith("1.parquet: row 40"))
        self.assertEqual(len(dataset.shard_nodes()), 12)
        self.assertEqual(dataset.identity, ParquetDataset(self.root).identity)
        self.assertRaises(IndexError, dataset.fetch, [280])
        with mock.patch("trainfs._parquet_format._BATCH_BYTES", 5000):
            self.assertEqual(everything(ParquetDataset(self.root)), expected)

    def test_columns_and_sizes(self):
        unique = [random.Random(each).randbytes(500) for each in range(2000)]
        self.write("a", {"unique": unique, "repeated": ["p" * 2000] * 2000, "tokens": [[7] * 100] * 2000})
        for column in ("unique", "repeated", "tokens"):
            dataset = ParquetDataset(self.root, columns=column, transform=list)
            self.assertEqual(sum(dataset.read_ahead_steps(range(1))) > 100_000, column == "unique")
            self.assertEqual(dataset[0], [column])
            self.assertAlmostEqual(dataset.total_bytes, cache_bytes(dataset), delta=200_000)

    def test_schemas_and_empty_parts(self):
        table = pa.table({"name": ["a"], "n": [None]})
        with pq.ParquetWriter(self.write("a"), table.schema) as writer:
            for part in (table[:0], table):
                writer.write_table(part)
        self.write("b", {"n": [1], "name": pa.array(["b"], "large_string")})
        self.write("c", {"other": []})
        self.assertEqual(self.names(), ["a", "b"])
        self.refused("has a row", "c.parquet")
        self.write("d", {"name": ["d"], "n": ["1"]})
        self.refused("column n has type integer in .*b.parquet, but string in .*d.parquet")
        self.write("d")
        self.refused("d.parquet has the column 'n'")
        self.refused("d.parquet has no column 'n'", columns=["n"])
        self.assertEqual(self.names(columns=["name"]), ["a", "b", "d"])

    def test_bad_files(self):
        path = self.write("a", {"name": ["payload"]}, compression="none", write_page_checksum=True)
        good, opened = path.read_bytes(), ParquetDataset(path)
        for data, message in [
            (good.replace(b"payload", b"pAyload", 1), "row group 0.*checksum.*a.parquet"),
            (good[:-108] + b"\xff" * 100 + good[-8:], "the footer.*a.parquet"),
            (good[:-1], "a.parquet is truncated"),
            (b"", "a.parquet is empty"),
            (b"version https://git-lfs.github.com/spec/v1\n", "git lfs pull"),
        ]:
            path.write_bytes(data)
            self.refused(message)
        self.write("a", {"name": ["PAYLOAD"]}, compression="none", write_page_checksum=True)
        self.assertEqual(list(opened.read_ahead_steps(range(1))), [0])
        self.assertRaisesRegex(ValueError, "a.parquet has changed", opened.fetch, [0])
        path.write_bytes(good)
        os.utime(path, (1, 1))
        self.assertWarnsRegex(UserWarning, "modification time", opened.fetch, [0])
        self.write("a", {"name": pa.array([b"ok", b"\xff"]).view("string")})
        self.refused("a.parquet: row 1: cannot convert column 'name'")


class Directories(Case):
    def test_splits_by_name(self):
        for number, form in enumerate(["data/@-00000-of-00001", "@/0", "my_@1", "@/@-0", "en/@/0", "split=@/0"]):
            train, test = (f"{number}/{form.replace('@', split)}" for split in ("train", "test"))
            for name in (train, test, f"{number}/.cache/train"):
                self.write(name)
            self.refused("split= with one of 'test', 'train'", str(number))
            self.assertEqual(self.names(str(number), split="train"), [train])
            self.assertEqual(self.names(f"{number}/**/*.parquet", split="test"), [test])
            self.assertWarnsRegex(UserWarning, "mix the splits", self.names, f"{number}/**/*.parquet")
        self.refused("no split 'validation'", "0", split="validation")
        self.write("4/de/train-00000-of-00002")
        self.refused("config= with one of 'de', 'en'", "4", split="train")
        self.assertWarnsRegex(UserWarning, "only 1 of the 2 files", self.names, "4", config="de")

    def test_similar_names_stay_in_their_splits(self):
        dev, validation, test = (f"a/{split}-00000-of-00001" for split in ("dev", "validation", "eval"))
        train = ["b/train/0", "b/train/test_cases/0", "b/train/unit_test"]
        for name in (dev, validation, test, *train, "b/test/0"):
            self.write(name)
        for split, names in {"dev": [dev], "validation": [validation], "test": [test], "train": train}.items():
            for pattern in ("", "/**/*.parquet"):
                self.assertEqual(self.names(names[0][0] + pattern, split=split), names)

    def test_lost_and_repeated_files_are_named(self):
        for name in ("00000-of-00001", "00000-of-00002", "00001-of-00002"):
            self.write(f"a/train-{name}")
        self.assertWarnsRegex(UserWarning, "several series", self.names, "a")
        self.write("b/0").with_name("more").symlink_to("../a")
        self.assertWarnsRegex(UserWarning, "more is a link to a directory", self.names, "b")

    def test_card_in_the_hub_cache(self):
        self.write("snapshots/old/x/a")
        for number, name in enumerate(["x/a", "x/b", "en/train", "en/dev"]):
            blob, link = self.write(f"blobs/{number}", {"name": [name]}), self.root / f"snapshots/new/{name}.parquet"
            link.parent.mkdir(parents=True, exist_ok=True)
            link.symlink_to(os.path.relpath(blob, link.parent))
        (self.root / "snapshots/new/README.md").write_text(CARD)
        self.refused("2 revisions")
        (self.root / "refs").mkdir()
        (self.root / "refs/main").write_text("new")
        self.assertEqual(self.names(split="validation"), ["en/dev"])
        self.assertEqual(self.names("snapshots/new", config="no", split="holdout"), ["en/dev", "x/b"])
        self.refused("2 splits", config="no")
        self.refused("no Parquet files for 'y/", config="absent")

    def test_partitions(self):
        self.write("year=2020/lang=a%20b/0")
        self.write("year=__HIVE_DEFAULT_PARTITION__/lang=7/0")
        expected = [{"year": 2020, "lang": "a b"}, {"year": None, "lang": "7"}]
        self.assertEqual(everything(ParquetDataset(self.url, columns=["year", "lang"])), expected)
        self.assertEqual(list(ParquetDataset(self.root / "year=*")[0]), ["name", "year", "lang"])
        self.write("_temporary/0")
        for below in ("", "**/*.parquet"):
            self.refused("unfinished job", below)
        (self.root / "_delta_log").mkdir()
        for below in ("", "year=2020", "year=*/*/*.parquet"):
            self.refused("Delta", below)


class Cache(Case):
    def setUp(self):
        super().setUp()
        self.enterContext(mock.patch.object(_parquet, "_CACHE_BYTES_MIN", 0))
        self.enterContext(mock.patch.object(_parquet_cache, "_SPARE_MAPPED_BYTES", 1 << 18))
        self.write("a", pa.Table.from_pylist(list(map(row, range(ROWS)))), row_group_size=GROUP_ROWS)
        self.dataset = ParquetDataset(self.url)

    def run_readers(self, *contexts):
        readers = [
            each.Process(target=read_at_random, args=[self.dataset, SEED + n]) for n, each in enumerate(contexts)
        ]
        with ThreadPoolExecutor(1) as pool:
            ahead = pool.submit(sum, self.dataset.read_ahead_steps(range(ROWS)))
            for reader in readers:
                reader.start()
            for reader in readers:
                reader.join()
        ahead.result()
        self.assertEqual([reader.exitcode for reader in readers], [0] * len(readers))

    def test_processes_decode_each_group_once(self):
        self.run_readers(FORK, FORK)
        self.assertEqual(decoded_rows(self.dataset), ROWS)
        (self.root / "a.parquet").unlink()
        self.run_readers(SPAWN)

    def test_eviction_beside_readers(self):
        self.dataset.expect_windows(self.dataset.total_bytes / 5)
        self.run_readers(FORK, FORK, FORK)
        self.assertLess(cache_bytes(self.dataset), 0.6 * self.dataset.total_bytes)

    def test_only_a_full_shuffle_thrashes(self):
        dataset, draw = self.dataset, random.Random(SEED)
        dataset.expect_windows(dataset.total_bytes / 10)
        current = range(0)
        for start in draw.choices(range(0, ROWS, 400), k=25):
            sum(dataset.read_ahead_steps(coming := range(start, start + 400)))
            before = decoded_rows(dataset)
            self.assertEqual(dataset.fetch(current), list(map(row, current)))
            self.assertEqual(decoded_rows(dataset), before)
            current = coming
        for index in range(0, ROWS, 10):
            dataset.fetch(range(index, index + 10))
        with self.assertWarnsRegex(UserWarning, "is slow") as caught:
            for index in draw.sample(range(ROWS), 300):
                self.assertEqual(dataset[index], row(index))
        self.assertEqual(len(caught.warnings), 1)

    def test_killed_writer(self):
        with mock.patch("os.writev", lambda *_: signal.raise_signal(signal.SIGKILL)):
            (writer := FORK.Process(target=self.dataset.fetch, args=[[0]])).start()
        writer.join()
        self.assertEqual((writer.exitcode, self.dataset[0]), (-signal.SIGKILL, row(0)))

    if os.environ["TRAINFS_FORM"] == "full":

        def test_loader_resumes(self):
            from trainfs.torch import DataLoader

            first, second = (DataLoader(self.dataset, 100, num_workers=count, collate_fn=list) for count in (2, 0))
            seen = next(batches := iter(first)) + next(batches)
            self.assertGreater(len({each["id"] // GROUP_ROWS for each in seen}), 50)
            second.load_state_dict(first.state_dict())
            self.assertEqual(rest := list(second), list(batches))
            seen += [each for batch in rest for each in batch]
            self.assertEqual(sorted(seen, key=lambda each: each["id"]), list(map(row, range(ROWS))))
            self.assertEqual(decoded_rows(self.dataset), ROWS)


if __name__ == "__main__":
    unittest.main()
