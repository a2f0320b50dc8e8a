"""Stores each run and each result in an SQLite database that all checkouts of the machine share.

A result is durable when add() returns. Several runners may use the database at once, each from one thread.
"""

import dataclasses
import json
import os
import sqlite3
import statistics
import time
from collections.abc import Iterable
from pathlib import Path

from . import RunnerError
from .results import Result
from .selection import Test

# A full run has its checkout here. Some tests hide /var/lib, or search it for leftovers.
DEFAULT_DIRECTORY = "/var/cache/trainfs-test"
# A resumed run uses the runner of its own commit. So a change of the tables needs another file name.
FILE_NAME = "results-1.sqlite"
KEPT_SECONDS = 180 * 24 * 3600
RENEWAL_SECONDS = 24 * 3600  # An import restarts the expiry of a run that is older than this.
OUTPUT_CHARACTERS_MAX = 20000  # The end of the output of a failed test.
TIMES_USED = 3  # The schedule uses the median of so many of the latest results.
LOCK_SECONDS = 600
SCHEMA = """
PRAGMA foreign_keys = ON;
CREATE TABLE IF NOT EXISTS runs (
  id INTEGER PRIMARY KEY AUTOINCREMENT, started REAL NOT NULL, commit_id TEXT NOT NULL, seed TEXT NOT NULL,
  mode TEXT NOT NULL, resumable INTEGER NOT NULL, tests TEXT);
CREATE TABLE IF NOT EXISTS results (
  run INTEGER NOT NULL REFERENCES runs ON DELETE CASCADE, test TEXT NOT NULL, form TEXT NOT NULL, ended REAL NOT NULL,
  wall_seconds REAL NOT NULL, cpu_seconds REAL NOT NULL, passed INTEGER NOT NULL, failed INTEGER NOT NULL,
  skips TEXT NOT NULL, reasons TEXT NOT NULL, output TEXT NOT NULL, PRIMARY KEY (run, test));
"""


def directory() -> Path:
    return Path(os.environ.get("TRAINFS_TEST_RECORDS") or DEFAULT_DIRECTORY).resolve()


@dataclasses.dataclass(frozen=True)
class Run:
    number: int
    commit: str  # It ends in "-dirty" if the checkout had changes.
    seed: str
    mode: str  # "", "long" or "quick": what else changes the time of a test.


@dataclasses.dataclass(frozen=True)
class Times:
    wall_seconds: float
    cpu_seconds: float


@dataclasses.dataclass(frozen=True)
class Entry:
    form: str
    result: Result


@dataclasses.dataclass(frozen=True)
class Record:
    """A run with its results, independent of a database."""

    commit: str
    seed: str
    mode: str
    labels: list[str]  # Of all its tests.
    entries: dict[str, Entry]  # By the labels of those that have a result.


def _precedence(result: Result) -> int:
    """A failure has the highest. Then come a pass, a partial pass and a skip."""
    if result.failed:
        return 3
    return 0 if result.is_skipped else 1 if result.skips else 2


class Records:
    def __init__(self, place: Path) -> None:
        self.file = place / FILE_NAME
        try:
            place.mkdir(parents=True, exist_ok=True)
            self._database = sqlite3.connect(self.file, timeout=LOCK_SECONDS, isolation_level=None)
            self._database.executescript(SCHEMA)
        except (OSError, sqlite3.Error) as error:
            advice = "run as root, move a corrupt file away, or set TRAINFS_TEST_RECORDS to another directory"
            raise RunnerError(f"cannot open {self.file}: {error}; {advice}") from error

    def close(self) -> None:
        self._database.close()

    def begin(self, commit: str, seed: str, mode: str, resumable: bool) -> Run:
        self._database.execute("DELETE FROM runs WHERE started < ?", [time.time() - KEPT_SECONDS])
        added = self._database.execute(
            "INSERT INTO runs (started, commit_id, seed, mode, resumable) VALUES (?, ?, ?, ?, ?)",
            [time.time(), commit, seed, mode, resumable],
        )
        assert added.lastrowid is not None
        return self.run(added.lastrowid)

    def set_tests(self, run: Run, tests: Iterable[Test]) -> None:
        self._set_labels(run, [test.label for test in tests])

    def _set_labels(self, run: Run, labels: list[str]) -> None:
        self._database.execute("UPDATE runs SET tests = ? WHERE id = ?", [json.dumps(labels), run.number])

    def _labels(self, run: Run) -> list[str] | None:
        (labels,) = self._database.execute("SELECT tests FROM runs WHERE id = ?", [run.number]).fetchone()
        return json.loads(labels) if labels else None

    def missing(self, run: Run) -> list[str] | None:
        """The labels of the tests without a result. Is None if the run has not yet selected its tests."""
        labels, done = self._labels(run), self.results(run)
        return None if labels is None else [label for label in labels if label not in done]

    def record(self, run: Run) -> Record | None:
        """Is None if the run has not yet selected its tests."""
        with self._database:
            self._database.execute("BEGIN")
            labels, results = self._labels(run), self.results(run)
            forms = dict(self._database.execute("SELECT test, form FROM results WHERE run = ?", [run.number]))
        if labels is None:
            return None
        entries = {label: Entry(forms[label], results[label]) for label in labels if label in results}
        return Record(run.commit, run.seed, run.mode, labels, entries)

    def run_of(self, record: Record) -> Run | None:
        """The newest run with that commit, seed and mode."""
        runs = self.resumable_runs(record.mode)
        return next((run for run in runs if (run.commit, run.seed) == (record.commit, record.seed)), None)

    def merge(self, record: Record) -> tuple[Run, int]:
        """Returns the run, and how many results it has taken from the record. This is one transaction."""
        with self._database:
            self._database.execute("BEGIN IMMEDIATE")
            run = self.run_of(record) or self.begin(record.commit, record.seed, record.mode, resumable=True)
            now = time.time()
            self._database.execute(
                "UPDATE runs SET started = ? WHERE id = ? AND started < ?", [now, run.number, now - RENEWAL_SECONDS]
            )
            self._set_labels(run, list(dict.fromkeys([*(self._labels(run) or []), *record.labels])))
            present, taken = self.results(run), 0
            for label, entry in record.entries.items():
                if label not in present or _precedence(entry.result) > _precedence(present[label]):
                    self._add(run, label, entry.form, entry.result)
                    taken += 1
        return run, taken

    def run(self, number: int) -> Run:
        for found in self._runs("id = ?", number):
            return found
        raise RunnerError(f"{self.file} has no run {number}")

    def resumable_runs(self, mode: str) -> list[Run]:
        """The newest comes first."""
        return self._runs("resumable AND mode = ?", mode)

    def _runs(self, condition: str, value: object) -> list[Run]:
        query = f"SELECT id, commit_id, seed, mode FROM runs WHERE {condition} ORDER BY id DESC"
        return [Run(*row) for row in self._database.execute(query, [value])]

    def add(self, run: Run, test: Test, result: Result) -> None:
        self._add(run, test.label, test.form, result)

    def _add(self, run: Run, label: str, form: str, result: Result) -> None:
        output = result.output[-OUTPUT_CHARACTERS_MAX:].encode(errors="replace").decode() if result.failed else ""
        times = [time.time(), result.wall_seconds, result.cpu_seconds]
        outcome = [result.passed, result.failed, json.dumps(result.skips), json.dumps(result.reasons), output]
        self._database.execute(
            "INSERT OR REPLACE INTO results VALUES (?, ?, ?, ?, ?, ?, ?, ?, ?, ?, ?)",
            [run.number, label, form, *times, *outcome],
        )

    def results(self, run: Run) -> dict[str, Result]:
        """By the tests' labels."""
        rows = self._database.execute(
            "SELECT test, passed, failed, skips, output, reasons, wall_seconds, cpu_seconds FROM results WHERE run = ?",
            [run.number],
        )
        return {
            label: Result(passed, failed, json.loads(skips), output, json.loads(reasons), wall, cpu)
            for label, passed, failed, skips, output, reasons, wall, cpu in rows
        }

    def times(self, mode: str) -> dict[tuple[str, str], Times]:
        """By label and form. A test that failed or was skipped as a whole does not show how long it takes."""
        rows = self._database.execute(
            "SELECT test, form, wall_seconds, cpu_seconds FROM ("
            "  SELECT *, row_number() OVER (PARTITION BY test, form ORDER BY ended DESC) AS age"
            "  FROM results JOIN runs ON run = id WHERE mode = ? AND passed AND NOT failed) WHERE age <= ?",
            [mode, TIMES_USED],
        )
        latest: dict[tuple[str, str], list[tuple[float, float]]] = {}
        for label, form, wall, cpu in rows:
            latest.setdefault((label, form), []).append((wall, cpu))
        return {key: Times(*map(statistics.median, zip(*pairs, strict=True))) for key, pairs in latest.items()}
