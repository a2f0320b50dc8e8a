"""Installs missing dependencies, builds what the tests need, and runs them.
The last line is "N passed, N failed[, N skipped]".

Which tests:
  (no option)        the first check: the unit tests, the simulators, a short soak, one PyTorch run, the scripts that
                     test/selection.toml lists, and the lint of the files that you have changed
  --rest             what the first check leaves out of --short. CI runs both
  --short            the whole lint, the unit tests, and the short form of every script that is not "Full only"
  --full             every test, several hours: the lint, the unit tests under the address, undefined-behavior and
                     thread sanitizers, without io_uring and on XFS, the fuzzers, the full form of every script, the
                     model tests on sanitized daemons, upgrades from each release, and emulated kernels.
                     If the checkout has no changes, the run gets a checkout and builds of its own, and can be resumed
  --long             --full with the long forms: 1,000 power cuts, 50 rounds of kill -9, an hour for each fuzzer
                     and more. This takes many hours, so combine it with --only
  --resume [COMMIT]  with --full or --long: run the tests that the last run of COMMIT lacks, with its seed, and report
                     all its results. Without such a run, start one. The default is the last run if that is unfinished,
                     and otherwise HEAD. --only limits what runs now. TRAINFS_SEED chooses an earlier run of COMMIT
  --changed          the tests that test/selection.toml names for the files that differ from the upstream branch,
                     or from HEAD if there is none
  --since COMMIT     the same for the files that differ from COMMIT
  --only PATTERN     only the tests whose name or path contains PATTERN, including fuzzers and full-only scripts:
                     unit/, cluster/kill, cluster/posix/, 'unit/oss (tsan)', 'cluster/soak (asan)'
  --kernel VERSION   boot Debian's Linux 6.1 or 6.12 under emulation, and run the short form of the scripts that are
                     marked "Old kernel" in it; with --only, of any scripts. The first run downloads QEMU and the
                     kernel. Time limits are five times as long
  -o OPTIONS         the scripts of --short or --full, with these options for their mounts: -o uring=on,nolocal_reads
  --no-sanitizers    run the unit tests without sanitizers even with --full, and run no fuzzers
  --fuzz-seconds N   run the fuzzers too, each for N seconds (default: 5)

How:
  --quick            use the unoptimized build of `tools/build --quick`, with three times the time limits
  --timeout S        time limit for one program or script (default: 600; 4 hours with --long)
  --jobs N           how many unit tests and scripts run at once (default: 4; 2 with --full)
  --list             print the names of the selected tests and run nothing; with --resume, of all that the run lacks
  --times            print the selected tests with the wall and CPU seconds that each has taken on this machine
  --export FILE      with --resume: write the record of that run to a text file and run nothing. The run may be in
                     progress. The file has no test output and no paths of this machine
  --import FILE      with --full or --long: merge such a file into the stored results and run nothing. --resume COMMIT
                     then runs what is missing. A failure is never replaced, and a skip replaces nothing

lint is tools/lint. unit/ are the tests of the meson suite `unit`, mostly Catch2 programs. fuzz/ are libFuzzer programs.
cluster/ are the scripts below test/cluster, with real daemons and mounts. clients/ are the scripts in test/clients,
with real applications. packages/ install the packages, the tarball and a clone in minimal Debian systems.

Each result is stored with its commit, seed, wall time and CPU time in /var/cache/trainfs-test, or in the directory
TRAINFS_TEST_RECORDS. The tests that took longest start first.
Before the last line, a line "failed: TEST: REASON" names each failed script or test case.
A test is "skipped" if this machine lacks something that it needs, and "partial" if only a part of it was skipped.
With CI=true in the environment, a skip that is not listed in test/expected_skips.txt fails the run.
A randomized test that fails prints its seed. To replay it: TRAINFS_SEED=N tools/test --only NAME.
--full and --long draw a new seed, and print it. Other runs always use the same one.
CONTRIBUTING.md explains how to add a test.
"""

import argparse
import dataclasses
from collections.abc import Sequence
from pathlib import Path

from .builds import QUICK_BUILD
from .selection import PLAIN_BUILD, Request, Scope

# Most scripts wait more than they compute. The full run compiles its sanitized builds in the idle time instead.
SHORT_JOBS, FULL_JOBS = 4, 2
TIMEOUT_SECONDS, LONG_TIMEOUT_SECONDS = 600, 4 * 3600
FUZZ_SECONDS, LONG_FUZZ_SECONDS = 5, 3600
QUICK_TIME_FACTOR = 3
# With one of these, a full run does not have the same tests as every other, and so cannot be resumed.
CHANGING_THE_TESTS = ("-o", "--kernel", "--no-sanitizers", "--fuzz-seconds", "--quick")
CONFLICTS = {
    "--resume": (*CHANGING_THE_TESTS, "--times"),
    "--export": ("--import", "--list", "--only"),
    "--import": (*CHANGING_THE_TESTS, "--resume", "--list", "--times", "--only"),
    "--quick": ("--long",),
    "--changed": ("--full", "--long", "--short", "--rest", "--only", "--kernel", "-o", "--fuzz-seconds"),
    "--rest": ("--full", "--long", "--short"),
    "--short": ("--full", "--long"),
}


@dataclasses.dataclass(frozen=True)
class Options:
    request: Request
    mode: str  # "", "long" or "quick"
    is_standard_full_run: bool  # No option but --only changes its tests.
    resume: str | None  # A commit, or "" for the default.
    run_number: int | None  # This process is that run, in the run's own checkout.
    changed: bool
    since: str
    lint_options: list[str]
    compiles_everything: bool  # Also the programs that only the full run uses.
    mount_options: str
    fuzz_seconds: int
    timeout_seconds: int
    jobs: int
    lists: bool
    lists_times: bool
    export_file: Path | None
    import_file: Path | None

    @property
    def plain_build(self) -> str:
        return QUICK_BUILD if self.mode == "quick" else PLAIN_BUILD


def positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"'{text}' is not a whole number of at least 1")
    return int(text)


class Once(argparse.Action):
    """Without this check, `--only A --only B` would pass without running A."""

    def __call__(
        self, parser: argparse.ArgumentParser, given: argparse.Namespace, value: object, option: str | None = None
    ) -> None:
        if getattr(given, self.dest):
            parser.error(f"{option} can be given only once")
        if not value and option != "-o":
            parser.error(f"{option} needs a value that is not empty")
        setattr(given, self.dest, value)


def parse(words: Sequence[str]) -> Options:
    parser = argparse.ArgumentParser(
        prog="test", description=__doc__, usage=argparse.SUPPRESS, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    flags = ("--rest", "--short", "--full", "--long", "--changed", "--no-sanitizers", "--quick", "--list", "--times")
    for name in flags:
        parser.add_argument(name, action="store_true", help=argparse.SUPPRESS)
    for name in ("--only", "--since", "-o", "--export", "--import"):
        parser.add_argument(name, action=Once, default="", help=argparse.SUPPRESS)
    for name in ("--fuzz-seconds", "--timeout", "--jobs", "--run"):
        parser.add_argument(name, type=positive, help=argparse.SUPPRESS)
    parser.add_argument("--kernel", default="", choices=("6.1", "6.12"), help=argparse.SUPPRESS)
    parser.add_argument("--resume", nargs="?", const="", help=argparse.SUPPRESS)
    given = parser.parse_args(words)
    given.changed = given.changed or bool(given.since)

    def has(option: str) -> bool:
        value = getattr(given, option.lstrip("-").replace("-", "_"))
        return value is not None if option == "--resume" else bool(value)

    for option, others in CONFLICTS.items():
        for other in filter(has, others if has(option) else ()):
            parser.error(f"{'--since' if option == '--changed' and given.since else option} cannot go with {other}")
    full = given.full or given.long
    if has("--export") and not has("--resume"):
        parser.error("--export needs --resume, as in: --full --resume COMMIT --export FILE")
    for option in filter(has, () if full else ("--resume", "--import")):
        parser.error(f"{option} needs --full or --long")
    return _options(given, full, is_standard=full and not any(map(has, CHANGING_THE_TESTS)))


def _options(given: argparse.Namespace, full: bool, is_standard: bool) -> Options:
    scope = Scope.CHECK
    if given.rest:
        scope = Scope.REST
    elif full or given.short or given.only or given.kernel or given.o:
        scope = Scope.ALL
    request = Request(
        scope=scope,
        only=given.only,
        full=full,
        sanitizers=not given.no_sanitizers,
        fuzzers=given.fuzz_seconds is not None,
        scripts_only=bool(given.o),
        kernel=given.kernel,
    )
    changed_files = ["--since", given.since] if given.since else ["--changed"]
    timeout = LONG_TIMEOUT_SECONDS if given.long else TIMEOUT_SECONDS * (QUICK_TIME_FACTOR if given.quick else 1)
    return Options(
        request=request,
        mode="long" if given.long else "quick" if given.quick else "",
        is_standard_full_run=is_standard,
        resume=given.resume,
        run_number=given.run,
        changed=given.changed,
        since=given.since,
        lint_options=[] if full or given.short or given.rest else changed_files,
        compiles_everything=(given.short or given.rest) and not given.only,
        mount_options=given.o,
        fuzz_seconds=given.fuzz_seconds or (LONG_FUZZ_SECONDS if given.long else FUZZ_SECONDS),
        timeout_seconds=given.timeout or timeout,
        jobs=given.jobs or (FULL_JOBS if full else SHORT_JOBS),
        lists=given.list or given.times,
        lists_times=given.times,
        export_file=Path(given.export) if given.export else None,
        import_file=Path(name) if (name := getattr(given, "import")) else None,
    )
