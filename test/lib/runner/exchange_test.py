"""tools/test --export and --import: the file format, the merge, and a run that moves between two databases."""

import codecs
import contextlib
import itertools
import json
import os
import random
import sqlite3
import sys
import tempfile
import unittest
from pathlib import Path

from resume_test import NOTE, ROOT, SmallRepository

sys.path.insert(0, str(ROOT / "tools/dev"))
from runner import exchange, records
from runner.records import Entry, Record, Records
from runner.results import Result

# In the order of their precedence.
RESULTS = [
    Result(skips=["there is no /dev/fuse"]),
    Result(passed=1, skips=["no XFS"], wall_seconds=2),
    Result(passed=3, wall_seconds=12.25, cpu_seconds=3.5),
    Result(passed=1, failed=1, reasons=['caf\u00e9: expected "1"']),
]


def record_of(*results, seed="7", commit="a" * 40):
    entries = {f"cluster/{number}": Entry("full", result) for number, result in enumerate(results)}
    return Record(commit, seed, "", [*entries, "lint"], entries)


RECORD = record_of(*RESULTS)
DATA = exchange.encode(RECORD, {})


class FormatTest(unittest.TestCase):
    def test_version_1(self):
        text = (
            f'{{"version": 1, "commit": "{"a" * 40}", "mode": "long", "seed": "7", "tests": 2}}\n'
            '{"test": "a", "form": "full", "passed": 0, "failed": 1, "wall_seconds": 1.23, "cpu_seconds": 0, '
            '"skips": [], "reasons": ["no data"]}\n'
            '{"test": "b"}\n'
        )
        result = Result(failed=1, output="left out", reasons=["no data"], wall_seconds=1.2345)
        record = Record("a" * 40, "7", "long", ["b", "a"], {"a": Entry("full", result)})
        self.assertEqual(exchange.encode(record, {}).decode(), text)
        self.assertEqual(exchange.decode(text.encode()).mode, "long")

    def test_line_ends_and_a_byte_order_mark(self):
        for data in (DATA, DATA.replace(b"\n", b"\r\n"), codecs.BOM_UTF8 + DATA, DATA[:-1], DATA + b"\n"):
            self.assertEqual(exchange.decode(data), RECORD)

    def test_every_truncation_is_noticed(self):
        for length in range(len(DATA) - 1):
            self.assertRaisesRegex(exchange.FormatError, "truncated", exchange.decode, DATA[:length])

    def test_errors_name_their_line(self):
        for old, new, message in [
            (b'"version": 1', b'"version": 2, "more": 1', "line 1: the format has version 2"),
            (b'"version": 1', b'"version": true', 'line 1: "version" must'),
            (b"a" * 40, b"HEAD", 'line 1: "commit" must'),
            (b'"7"', b'"x[1]"', 'line 1: "seed" must'),
            (b'"tests": 5', b'"tests": 4', "line 6: the file has more"),
            (b"cluster/1", b"cluster/0", "line 3: an earlier line"),
            (b"no XFS", b"\\u001b", 'line 3: "skips" must'),
            (b"no XFS", b"\\ud800", 'line 3: "skips" must'),
            (b"no XFS", b"\xff", "line 3: the text is not UTF-8"),
            (b"12.25", b"NaN", 'line 4: "wall_seconds" must'),
            (b"12.25", b'1, "output": ""', 'line 4: the key "output" is unknown'),
            (b'"passed": 3', b'"passed": -1', 'line 4: "passed" must'),
            (b'"passed": 3', b'"passed": ' + b"9" * 5000, "line 4: "),
            (b'"passed": 3, ', b"", 'line 4: the key "passed" is missing'),
            (b'{"test": "lint"}', b"[" * 100000, "line 6: malformed"),
            (b'{"test": "lint"}', b"[]", "line 6: the line is not"),
            (b"lint", b"x" * exchange.FILE_BYTES_MAX, "line 6: the file is larger"),
        ]:
            with self.subTest(message):
                self.assertRaisesRegex(exchange.FormatError, message, exchange.decode, DATA.replace(old, new))

    def test_paths_of_the_machine_are_replaced(self):
        places = {Path("/home/a b/src"): "$ROOT", Path("/home/a b"): "<path>", Path("/"): "<path>"}
        for text, wanted in [
            ("/var/tmp/trainfs-test-x_1/mnt has no O_DIRECT", "$WORK/mnt has no O_DIRECT"),
            ("/home/a b/src/build/tfs: '/home/a b/.cache/x'", "$ROOT/build/tfs: '<path>'"),
            ("PATH=/opt/me/bin:/scratch cc -I/opt/me (/dev/shm/me)", "PATH=<path>:<path> cc -I<path> (<path>)"),
            ("no index at https://me:word@mirror/simple\tnow", "no index at <url> now"),
            ("there is no /dev/net/tun", None),
            ("/ is not a mount point; see tools/test, ../a/b and I/O", None),
        ]:
            self.assertEqual(exchange.without_paths(text, places), wanted or text)
            self.assertEqual(exchange.without_paths(wanted or text, places), wanted or text)

    def test_a_mutated_file_is_rejected_or_can_be_stored(self):
        seed = os.environ.get("TRAINFS_SEED", "1")
        chance, accepted = random.Random(seed), []
        values = [None, True, -1, 0, 2, 1.5, 1e999, 1 << 70, "", "x", "\0", [], [1], ["x"], [[]], {}]
        for _ in range(5000):
            lines = DATA.splitlines()
            index = chance.randrange(len(lines))
            line, kind = lines[index], chance.randrange(3)
            if kind == 0:
                at = chance.randrange(len(line))
                lines[index] = line[:at] + chance.randbytes(chance.randrange(3)) + line[at + chance.randrange(3) :]
            elif kind == 1:
                fields = json.loads(line)
                lines[index] = json.dumps({**fields, chance.choice(list(fields)): chance.choice(values)}).encode()
            else:
                lines[index : index + chance.randrange(2)] = chance.sample(lines, chance.randrange(2))
            try:
                accepted.append(exchange.decode(b"\n".join(lines)))
            except exchange.FormatError as error:
                self.assertRegex(str(error), r"^line [1-7]: .+; .+$", f"replay with TRAINFS_SEED={seed}")
        self.assertTrue(100 < len(accepted) < 2500)
        for record in accepted:
            with tempfile.TemporaryDirectory(dir="/dev/shm") as place, contextlib.closing(Records(Path(place))) as to:
                self.assertEqual(to.record(to.merge(record)[0]), record, f"replay with TRAINFS_SEED={seed}")


class MergeTest(unittest.TestCase):
    def setUp(self):
        place = Path(self.enterContext(tempfile.TemporaryDirectory(dir=os.environ.get("WORK"))))
        self.stored = self.enterContext(contextlib.closing(Records(place)))
        self.database = self.enterContext(contextlib.closing(sqlite3.connect(self.stored.file, isolation_level=None)))

    def test_the_result_with_the_higher_precedence_stays(self):
        pairs = list(itertools.product(range(len(RESULTS)), repeat=2))
        for side in (0, 1):
            run, _ = self.stored.merge(record_of(*(RESULTS[pair[side]] for pair in pairs)))
        self.assertEqual(self.stored.record(run), record_of(*(RESULTS[max(pair)] for pair in pairs)))

    def test_a_second_import_changes_nothing(self):
        run, _ = self.stored.merge(record_of(*RESULTS[:3], Result(failed=1, output="only here")))
        before = list(self.database.iterdump())
        self.assertEqual(self.stored.merge(RECORD), (run, 0))
        self.assertEqual(list(self.database.iterdump()), before)

    def test_a_failed_import_changes_nothing(self):
        self.database.execute(
            "CREATE TRIGGER full BEFORE INSERT ON results WHEN new.failed BEGIN SELECT raise(ABORT, 'disk full'); END"
        )
        before = list(self.database.iterdump())
        self.assertRaises(sqlite3.Error, self.stored.merge, RECORD)
        self.assertEqual(list(self.database.iterdump()), before)

    def test_an_import_restarts_the_expiry(self):
        run, _ = self.stored.merge(RECORD)
        self.database.execute("UPDATE runs SET started = started - ?", [records.KEPT_SECONDS + 1])
        self.stored.merge(RECORD)
        self.stored.begin("b" * 40, "1", "", resumable=False)
        self.assertEqual(self.stored.record(run), RECORD)


class CommandTest(SmallRepository):
    def setUp(self):
        super().setUp()
        self.file = self.notes / "run.jsonl"

    def test_a_run_in_progress_goes_on_elsewhere(self):
        self.write("test/cluster/a.sh", NOTE + 'echo "its output"; echo "FAILED: $ROOT/x and $WORK/y differ"; false')
        process, _ = self.start_until_b_waits()
        self.assertIn("2 of 4 tests have a result", self.call(f"--full --resume --export {self.file}"))
        self.assertIn("is running commit", self.call(f"--full --import {self.file}", 1))
        process.terminate()
        self.finish(process, 130)
        self.assertNotIn("its output", self.file.read_text())
        seed = self.ran()[0][1]

        self.variables["TRAINFS_TEST_RECORDS"] = str(self.notes / "elsewhere")
        self.assertIn("imported 2 of 2 results", self.call(f"--full --import {self.file}"))
        self.assertRegex(self.call("--full --times"), r"\d  lint\n")
        self.call(f"--full --resume HEAD --export {self.file}.again")
        self.assertEqual(Path(f"{self.file}.again").read_text(), self.file.read_text())
        (self.notes / "go").touch()
        self.assertIn("a: $ROOT/x and $WORK/y differ\n3 passed, 1 failed", self.call("--full --resume HEAD", 1))
        self.assertEqual(self.ran(), [[name, seed, "full", "two"] for name in "bc"])

    def test_another_seed_is_another_run(self):
        def load(seed, *results):
            self.file.write_bytes(exchange.encode(record_of(*results, seed=seed, commit=commit), {}))
            return self.call(f"--full --import {self.file}")

        commit = self.git("rev-parse", "HEAD")
        load("7", *RESULTS)
        self.assertIn("to go on: tools/test --full --resume", load("8"))
        self.assertIn("to go on: TRAINFS_SEED=7 tools/test --full --resume", load("7"))
        self.assertIn("seed 8 ", self.call(f"--full --resume HEAD --export {self.file}"))
        self.variables["TRAINFS_SEED"] = "7"
        self.call("--full --resume HEAD")
        self.assertEqual({seed for _, seed, *_ in self.ran()}, {"7"})
        self.variables["TRAINFS_SEED"] = "9"
        self.assertIn("has the seed 8, not 9", self.call("--full --resume HEAD", 1))

    def test_errors_change_nothing(self):
        self.assertIn(f"cannot read {self.file}", self.call(f"--full --import {self.file}", 1))
        for data, message in ((DATA, "line 1: git finds no commit"), (DATA[:-5], "line 6: malformed")):
            self.file.write_bytes(data)
            self.assertIn(f"{self.file}: {message}", self.call(f"--full --import {self.file}", 1))
        self.assertFalse((self.notes / "records").exists())
        self.assertIn("nothing to export", self.call(f"--full --resume --export {self.file}", 1))
        self.assertEqual(self.file.read_bytes(), DATA[:-5])
        self.call("--full")
        for target in (self.notes, self.notes / "absent/file"):
            self.assertIn(f"cannot write {target}", self.call(f"--full --resume --export {target}", 1))
        for options in ("--full --export x", "--import x", "--full --resume --import x", "--full --import x --list"):
            self.call(options, 2)


if __name__ == "__main__":
    unittest.main()
