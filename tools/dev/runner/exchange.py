"""Exports the record of a full run to a text file, and merges such a file into the database of this machine.

The file has one JSON object in each line. The first describes the run, and counts the others so that a truncated file
is noticed. Each other line is a test, in the order of the labels. A test without a result has only its label.
"""

import codecs
import contextlib
import json
import os
import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any

from . import RunnerError, checkouts, records
from .mounts import WORK_PREFIX
from .records import Entry, Record, Records
from .results import REASON_LENGTH, Result

VERSION = 1
FILE_BYTES_MAX = 8 << 20
SKIP_LENGTH = 1000  # Longer than a reason, because the patterns of test/expected_skips.txt match the whole text.
NUMBER_MAX = 10**9
MODES = {"full": "", "long": "long"}  # From the name in the file to that in the database.
RESTORE = "export the run again, or restore the file"

PATH_CHARACTER = r"""[^\s'"`:,;()<>\[\]]"""
URL = re.compile(r"\b[a-z][a-z0-9+]{0,15}://[^\s'\"]+")  # That of a package mirror can contain a password.
ABSOLUTE_PATH = re.compile(rf"(?:(?<![\w.>])|(?<=\s-[A-Za-z]))/{PATH_CHARACTER}+")
SAME_ON_EVERY_MACHINE = re.compile(r"/(dev/(net/)?\w+|(proc/sys|sys/module)/[\w/]+|s?bin|etc|run|tmp|usr)\.?")


def _matches(pattern: str) -> Callable[[object], bool]:
    return lambda value: isinstance(value, str) and re.fullmatch(pattern, value) is not None


def _is_count(value: object) -> bool:
    return type(value) is int and 0 <= value <= NUMBER_MAX


def _is_seconds(value: object) -> bool:
    return _is_count(value) or (isinstance(value, float) and 0 <= value <= NUMBER_MAX)


def _is_text(value: object) -> bool:
    return isinstance(value, str) and value.isprintable()


def _is_texts(value: object) -> bool:
    return isinstance(value, list) and all(map(_is_text, value))


# The keys of each kind of line, with a check of the value and its description.
Fields = Mapping[str, tuple[Callable[[object], bool], str]]
COUNT = (_is_count, f"a whole number from 0 to {NUMBER_MAX}")
SECONDS = (_is_seconds, f"a number from 0 to {NUMBER_MAX}")
TEXTS = (_is_texts, "a list of printable strings")
HEADER: Fields = {
    "version": COUNT,
    "commit": (_matches("[0-9a-f]{40}|[0-9a-f]{64}"), "the whole ID of a commit"),
    "mode": (_matches("|".join(MODES)), '"full" or "long"'),
    "seed": (_matches("[0-9]{1,20}"), "a string of 1 to 20 digits"),  # The scripts evaluate it as arithmetic.
    "tests": (lambda value: _is_count(value) and value != 0, "a whole number of at least 1"),
}
WITHOUT_RESULT: Fields = {"test": (lambda value: _is_text(value) and value != "", "the label of a test")}
WITH_RESULT: Fields = {
    **WITHOUT_RESULT,
    "form": (_matches("short|full"), '"short" or "full"'),
    "passed": COUNT,
    "failed": COUNT,
    "wall_seconds": SECONDS,
    "cpu_seconds": SECONDS,
    "skips": TEXTS,
    "reasons": TEXTS,
}


class FormatError(Exception):
    def __init__(self, line: int, problem: str, advice: str = RESTORE) -> None:
        super().__init__(f"line {line}: {problem}; {advice}")


def export_run(root: Path, mode: str, name: str, file: Path) -> str:
    """Writes the run that `--resume NAME` would continue. Returns a report."""
    with contextlib.closing(Records(records.directory())) as stored:
        commit, run = checkouts.run_to_resume(root, stored, mode, name)
        record = stored.record(run) if run else None
    if not record:
        raise RunnerError(f"no run of commit {commit[:12]} has begun, so there is nothing to export; name another one")
    places = {root: "$ROOT", checkouts.path_of(commit): "$ROOT", records.directory(): "<path>", Path.home(): "<path>"}
    data = encode(record, places)
    try:
        decode(data)
    except FormatError as error:
        raise RunnerError(f"cannot export this run, because --import would reject {error}") from error
    _replace_file(file, data)
    return f"exported the run of commit {commit[:12]} with the seed {record.seed} to {file}: {_progress(record)}"


def import_run(root: Path, file: Path) -> str:
    """Returns a report."""
    try:
        with file.open("rb") as opened:
            record = decode(opened.read(FILE_BYTES_MAX + 1))
        if checkouts.resolve(root, record.commit) != record.commit:
            raise FormatError(1, f"git finds no commit {record.commit} in {root}", "fetch it and try again")
        if not checkouts.can_run(root, record.commit):
            raise FormatError(1, f"the tools/test of commit {record.commit[:12]} cannot resume a run")
    except OSError as error:
        raise RunnerError(f"cannot read {file}: {error.strerror}; name a file that --export has written") from error
    except FormatError as error:
        raise RunnerError(f"cannot import {file}: {error}") from error
    commit = record.commit[:12]
    with contextlib.closing(Records(records.directory())) as stored, checkouts.reserved(record.commit) as is_idle:
        # A runner reads the results only at its start, and would overwrite an imported failure.
        if not is_idle and stored.run_of(record):
            raise RunnerError(f"cannot import {file}: tools/test is running commit {commit}; wait for it, or stop it")
        run, taken = stored.merge(record)
        merged = stored.record(run) or record
        latest = next(each for each in stored.resumable_runs(run.mode) if each.commit == run.commit)
    seed = "" if run == latest else f"TRAINFS_SEED={run.seed} "
    return (
        f"imported {taken} of {len(record.entries)} results into the run of commit {commit} with the seed {run.seed}: "
        f"{_progress(merged)}\nto go on: {seed}tools/test --{run.mode or 'full'} --resume {commit}"
    )


def _progress(record: Record) -> str:
    return f"{len(record.entries)} of {len(record.labels)} tests have a result"


def _replace_file(file: Path, data: bytes) -> None:
    """A failure leaves the old file as it is."""
    target = Path(os.path.realpath(file))
    new = Path(f"{target}.{os.getpid()}.new")
    try:
        if file.exists() and not file.is_file():
            raise RunnerError(f"cannot write {file}: it is not a regular file; name another file")
        with new.open("xb") as opened:
            opened.write(data)
            opened.flush()
            os.fsync(opened.fileno())
        new.replace(target)
    except OSError as error:
        with contextlib.suppress(OSError):
            new.unlink()
        raise RunnerError(f"cannot write {file}: {error.strerror}; name another file") from error


def without_paths(text: str, places: Mapping[Path, str]) -> str:
    """`places` has replacements for known directories. No pattern could find the end of one with a space."""
    text = URL.sub("<url>", "".join(each if each.isprintable() else " " for each in text))
    for place in sorted(places.keys() - {Path("/")}, key=lambda each: -len(str(each))):
        text = re.sub(rf"(?<![\w.>]){re.escape(str(place))}(?![\w-])", places[place], text)
    # A known directory can be inside a script's.
    text = re.sub(rf"{re.escape(WORK_PREFIX)}\w+", "$WORK", text)
    text = ABSOLUTE_PATH.sub(lambda path: path[0] if SAME_ON_EVERY_MACHINE.fullmatch(path[0]) else "<path>", text)
    return re.sub(rf"<path>/{PATH_CHARACTER}*", "<path>", text)


def encode(record: Record, places: Mapping[Path, str]) -> bytes:
    labels, mode = sorted(record.labels), record.mode or "full"
    lines: list[dict[str, object]] = [
        {"version": VERSION, "commit": record.commit, "mode": mode, "seed": record.seed, "tests": len(labels)}
    ]
    for label in labels:
        lines.append({"test": label})
        if entry := record.entries.get(label):
            result = entry.result
            lines[-1].update(
                form=entry.form,
                passed=result.passed,
                failed=result.failed,
                wall_seconds=round(result.wall_seconds, 2),
                cpu_seconds=round(result.cpu_seconds, 2),
                skips=[without_paths(each, places)[:SKIP_LENGTH] for each in result.skips],
                reasons=[without_paths(each, places)[:REASON_LENGTH] for each in result.reasons],
            )
    return "".join(f"{json.dumps(line)}\n" for line in lines).encode()


def decode(data: bytes) -> Record:
    """Raises FormatError for anything but a whole record."""
    if len(data) > FILE_BYTES_MAX:
        number = data.count(b"\n", 0, FILE_BYTES_MAX) + 1
        problem = f"the file is larger than {FILE_BYTES_MAX >> 20} MiB"
        raise FormatError(number, problem, "name a file that --export has written")
    first, *lines = data.removeprefix(codecs.BOM_UTF8).rstrip().split(b"\n")
    header = _object(1, first)
    if _is_count(version := header.get("version")) and version != VERSION:
        problem = f"the format has version {version}, and this tools/test reads version {VERSION}"
        raise FormatError(1, problem, "import it in a checkout of the commit that has exported it")
    _check(1, header, HEADER)
    entries: dict[str, Entry | None] = {}
    for number, line in enumerate(lines, 2):
        values = _object(number, line)
        _check(number, values, WITH_RESULT if len(values) > 1 else WITHOUT_RESULT)
        if (label := values.pop("test")) in entries:
            raise FormatError(number, "an earlier line has the same test")
        if len(entries) == header["tests"]:
            raise FormatError(number, f"the file has more than the {header['tests']} tests that line 1 states")
        entries[label] = Entry(values.pop("form"), Result(**values)) if values else None
    if len(entries) < header["tests"]:
        raise FormatError(len(lines) + 1, f"the file is truncated after {len(entries)} of {header['tests']} tests")
    results = {label: entry for label, entry in entries.items() if entry}
    return Record(header["commit"], header["seed"], MODES[header["mode"]], list(entries), results)


def _object(number: int, line: bytes) -> dict[str, Any]:
    try:
        values = json.loads(line.decode())
    except UnicodeDecodeError as error:
        raise FormatError(number, "the text is not UTF-8") from error
    except (ValueError, RecursionError) as error:
        raise FormatError(number, "malformed or truncated JSON") from error
    if not isinstance(values, dict):
        raise FormatError(number, "the line is not a JSON object")
    return values


def _check(number: int, values: Mapping[str, object], fields: Fields) -> None:
    for key, (is_valid, description) in fields.items():
        if key not in values:
            raise FormatError(number, f'the key "{key}" is missing')
        if not is_valid(values[key]):
            raise FormatError(number, f'"{key}" must be {description}')
    if unknown := values.keys() - fields.keys():
        raise FormatError(number, f"the key {json.dumps(min(unknown)[:40])} is unknown")
