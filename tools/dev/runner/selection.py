"""Finds the tests of a checkout and selects those that a command line of tools/test asks for.

The comment at the top of a test script may have these lines:

    # Full only: WHY    only the full run has the script
    # Alone: WHY        no other test runs at the same time
    # Priority: WHY     the same, and the script gets the CPUs before other processes
    # Old kernel: WHY   the script also runs on an older kernel, under emulation
    # Kernel 6.12: WHY  the script runs only on that kernel, under emulation
    # Sanitized: WHY    the full run also runs the script on daemons that are built with sanitizers
    # Release: COMMIT   its full form needs the programs of that release, which the runner builds first
    # Needs: PROGRAM    the runner first runs that program of the checkout, without a time limit
    # Time limit: N s   the script may take this long, even if the run's limit is lower
"""

import dataclasses
import enum
import itertools
import re
from collections.abc import Sequence
from pathlib import Path

from . import RunnerError
from .table import FILE, Table

PLAIN_BUILD = "build"
FUZZ_BUILD = "build-asan"
# The build directory for each meson suite whose unit tests run under sanitizers.
SANITIZED_BUILDS = {"memory": "build-asan", "threads": "build-tsan"}
# The unit tests of these meson suites run once more: without io_uring, or with their files on XFS.
UNIT_VARIANTS = ("epoll", "xfs")
# A script that starts the S3 server for linked buckets runs once more with each of these as TRAINFS_S3.
S3_VARIANTS = ("minio",)
FULL_RUN_KERNEL = "6.1"
SCRIPT_KINDS = ("cluster", "clients", "packages")


class SelectionError(RunnerError):
    """The tests of the checkout are inconsistent, or the command line selects none."""


@dataclasses.dataclass(frozen=True)
class Test:
    """One program or script, in one build."""

    kind: str  # lint, unit, fuzz, cluster, clients or packages
    stem: str = ""
    build: str = PLAIN_BUILD
    script: str = ""  # relative to test/
    sources: str = ""  # The folder of a unit test, or the file of a fuzzer, relative to the checkout.
    form: str = "short"  # or "full"
    full_only: bool = False
    alone: bool = False
    has_priority: bool = False
    limit_seconds: int = 0  # The number in the script's line "Time limit".
    sanitized_in_full: bool = False  # The full run has this unit test only under sanitizers.
    variant: str = ""  # one of UNIT_VARIANTS or S3_VARIANTS
    for_old_kernel: bool = False  # The script has the line "Old kernel".
    only_kernel: str = ""  # The version in the script's line "Kernel".
    release: str = ""  # The commit in the script's line "Release".
    needs: str = ""  # The program in the script's line "Needs".
    kernel: str = ""  # The version that it runs on under emulation.

    @property
    def name(self) -> str:
        return f"{self.kind}/{self.stem}" if self.stem else self.kind

    @property
    def sanitizer(self) -> str:
        """Returns "asan" or "tsan", and "" for the plain build."""
        return self.build.partition("-")[2]

    @property
    def group(self) -> str:
        """The line of the summary that counts this test."""
        return self.kind + self._suffix

    @property
    def label(self) -> str:
        return self.name + self._suffix

    @property
    def _suffix(self) -> str:
        if self.kernel:
            return f" (linux {self.kernel})"
        if self.variant:
            return f" ({self.variant})"
        return f" ({self.sanitizer})" if self.sanitizer and self.kind != "fuzz" else ""


class Scope(enum.Enum):
    CHECK = enum.auto()  # The first check, as the table defines it.
    REST = enum.auto()  # All other tests, and the lint.
    ALL = enum.auto()


@dataclasses.dataclass(frozen=True)
class Request:
    """The options of tools/test that select tests."""

    scope: Scope = Scope.ALL
    only: str = ""
    full: bool = False
    sanitizers: bool = True
    fuzzers: bool = False  # Adds the fuzzers to the short forms.
    scripts_only: bool = False
    kernel: str = ""  # Selects only scripts, and runs them on this kernel.


@dataclasses.dataclass(frozen=True)
class Unit:
    folder: str
    suites: set[str]


def declared_units(root: Path) -> dict[str, Unit]:
    """Reads the meson.build files, and so needs no build."""
    declaration = re.compile(r"^\s*test\('([^']+)'.*?suite: \[(.*?)\]", re.MULTILINE | re.DOTALL)
    return {
        name: Unit(str(file.parent.relative_to(root)), set(re.findall(r"\w+", suites)))
        for file in sorted((root / "test/unit").rglob("meson.build"))
        for name, suites in declaration.findall(file.read_text())
    }


def find_tests(root: Path) -> list[Test]:
    """Every test below `root`."""
    tests = [Test("lint", alone=True)]
    for stem, unit in declared_units(root).items():
        builds = [build for suite, build in SANITIZED_BUILDS.items() if suite in unit.suites]
        sanitized_in_full = bool(builds) and "plain" not in unit.suites
        tests.append(Test("unit", stem, sources=unit.folder, sanitized_in_full=sanitized_in_full))
        tests += [Test("unit", stem, build) for build in builds]
        tests += [Test("unit", stem, variant=each) for each in UNIT_VARIANTS if each in unit.suites]
    for source in sorted((root / "test/fuzz").rglob("*_fuzz.cc")):
        stem, path = source.name.removesuffix("_fuzz.cc"), str(source.relative_to(root))
        tests.append(Test("fuzz", stem, FUZZ_BUILD, sources=path, full_only=True))
    for kind in SCRIPT_KINDS:
        scripts = sorted((root / "test" / kind).rglob("*.sh"))
        tests += [test for path in scripts if path.name != "lib.sh" for test in _script(root, kind, path)]
    labels = [test.label for test in tests]
    if repeated := sorted({label for label in labels if labels.count(label) > 1}):
        raise SelectionError(f"several tests have the same name: {', '.join(repeated)}")
    return tests


def _script(root: Path, kind: str, path: Path) -> list[Test]:
    """The script in each build that can run it."""
    lines = path.read_text().splitlines()
    header = "\n".join(itertools.takewhile(lambda line: line.startswith("#"), lines))
    limit = re.search(r"^# Time limit: (\d+) s", header, re.MULTILINE)
    kernel = re.search(r"^# Kernel ([\d.]+): \S", header, re.MULTILINE)
    release = re.search(r"^# Release: (\w+)", header, re.MULTILINE)
    needs = re.search(r"^# Needs: (\S+)$", header, re.MULTILINE)
    plain = Test(
        kind,
        path.stem,
        script=str(path.relative_to(root / "test")),
        full_only=bool(re.search(r"^# Full only: \S", header, re.MULTILINE)),
        alone=bool(re.search(r"^# (Alone|Priority): \S", header, re.MULTILINE)),
        has_priority=bool(re.search(r"^# Priority: \S", header, re.MULTILINE)),
        limit_seconds=int(limit[1]) if limit else 0,
        for_old_kernel=bool(re.search(r"^# Old kernel: \S", header, re.MULTILINE)),
        only_kernel=kernel[1] if kernel else "",
        release=release[1] if release else "",
        needs=needs[1] if needs else "",
    )
    tests = [plain]
    if any(line.startswith("start_bucket_server") for line in lines):
        tests += [dataclasses.replace(plain, variant=each) for each in S3_VARIANTS]
    if not re.search(r"^# Sanitized: \S", header, re.MULTILINE):
        return tests
    return [*tests, *(dataclasses.replace(plain, build=build, alone=True) for build in SANITIZED_BUILDS.values())]


def select(tests: Sequence[Test], request: Request, table: Table) -> list[Test]:
    """The tests that `request` asks for. Raises SelectionError if there are none."""
    if unknown := {*table.check_scripts, *table.check_without} - {test.name for test in tests if not test.full_only}:
        raise SelectionError(f"{FILE}: [check] names '{min(unknown)}', which is no test with a short form")
    in_scope = [test for test in tests if _is_in(request.scope, test, table)]
    candidates = [each for test in in_scope for each in _on_kernels(test, request)]
    chosen = [test for test in candidates if _matches(test, request.only) and _is_wanted(test, request)]
    if not chosen:
        raise SelectionError(
            f"no test matches '{request.only}' with these options; `tools/test --full --list` names all tests"
        )
    return [dataclasses.replace(test, form="full") for test in chosen] if request.full else chosen


def _is_in(scope: Scope, test: Test, table: Table) -> bool:
    if scope is Scope.ALL or test.kind in ("lint", "fuzz"):
        return True
    in_check = test.name in table.check_scripts if test.script else test.name not in table.check_without
    return in_check == (scope is Scope.CHECK)


def _on_kernels(test: Test, request: Request) -> list[Test]:
    """`test` for each kernel on which `request` could run it."""
    if test.sanitizer or test.variant:
        return [] if request.kernel else [test]
    emulated = dataclasses.replace(test, kernel=test.only_kernel or request.kernel or FULL_RUN_KERNEL)
    if test.only_kernel:
        return [emulated] if request.kernel == test.only_kernel or (request.full and not request.kernel) else []
    if request.kernel:  # With a pattern, any script can be tried.
        return [emulated] if test.for_old_kernel or (test.script and request.only) else []
    return [test, emulated] if test.for_old_kernel and request.full else [test]


def _matches(test: Test, pattern: str) -> bool:
    """A script also matches by its folder, and by its path as a shell completes it."""
    path = pattern.removeprefix("./").removeprefix("test/").removesuffix(".sh")
    if test.script:
        return pattern in test.label or path in test.script.removesuffix(".sh")
    return pattern in test.label or f"test/{path.rstrip('/')}" == test.sources


def _is_wanted(test: Test, request: Request) -> bool:
    if request.scripts_only and not test.script:
        return False
    if test.build != PLAIN_BUILD and not request.sanitizers:
        return False
    names_variant = request.only in test.label and request.only not in test.name
    # A pattern that names a script does not start an emulator, a sanitized build or a second S3 server by itself.
    if test.kernel or (test.script and (test.sanitizer or test.variant)):
        return bool(request.kernel) or (request.full and not request.only) or names_variant
    if test.kind == "unit" and test.build == PLAIN_BUILD and not test.variant:
        return not (request.full and request.sanitizers and test.sanitized_in_full)
    if test.kind == "unit":
        return request.full or names_variant
    if test.kind == "fuzz" and request.fuzzers:
        return True
    return not test.full_only or request.full or bool(request.only)
