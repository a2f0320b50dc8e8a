"""The course of one call of tools/test: select the tests, find or begin the run, execute it and sum it up."""

import contextlib
import dataclasses
import functools
import os
import random
import resource
import signal
import sqlite3
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence

import quickstart_estimate
from lint.tree import LintError, changed_files

from . import ROOT, RunnerError, checkouts, exchange, records
from .builds import Build
from .changes import select_for_changes
from .execution import Execution
from .options import QUICK_TIME_FACTOR, Options, parse
from .processes import Interrupted
from .records import Records, Run
from .results import Result, Tally, read_expected_skips
from .schedule import Schedule
from .selection import Scope, Test, declared_units, find_tests, select
from .sources import Sources
from .table import FILE, read_table

FIXED_SEED = "1"
INTERRUPTED_STATUS = 130
# The first check with its build, on the reference machine of quickstart_estimate.py.
FIRST_CHECK_CPU_MINUTES, FIRST_CHECK_MINUTES_MIN = 12, 3
# What --long tells the tests that have a long form.
LONG_FORMS = {
    "TRAINFS_POWER_CUTS": "1000",
    "TRAINFS_SCHEDULES": "1000",
    "TRAINFS_KILL_ROUNDS": "50",
    "TRAINFS_BIG_DIRECTORY": "1000000",
    "TRAINFS_SOURCE_FILES": "30000",
    "TRAINFS_TWO_CLIENTS_SECONDS": "600",
    "TRAINFS_HISTORIES_SECONDS": "6000",
    "TRAINFS_DAMAGED_STORES": "3000",
}
# With one of these, a result says nothing about the commit.
CHANGING_VARIABLES = (
    "TRAINFS_BUILD",
    "TRAINFS_TEST_PACKAGES",
    "TRAINFS_TEST_WITH",
    "TRAINFS_TEST_WITHOUT",
    *LONG_FORMS,
)


def main() -> int:
    options = parse(sys.argv[1:])
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:  # As under nohup.
            signal.signal(number, signal.default_int_handler)
    try:
        if options.lists:
            sys.stdout.writelines(f"{line}\n" for line in _listing(options))
            return 0
        if options.export_file:
            print(exchange.export_run(ROOT, options.mode, options.resume or "", options.export_file))
            return 0
        if options.import_file:
            print(exchange.import_run(ROOT, options.import_file))
            return 0
        if os.geteuid() != 0:
            raise RunnerError("must run as root, because the tests mount file systems")
        with contextlib.closing(Records(records.directory())) as stored:
            if options.run_number is None:
                _move_to_own_checkout(options, stored)
            return _run(options, stored)
    except (RunnerError, LintError) as error:
        print(f"test: {error}", file=sys.stderr)
    except sqlite3.Error as error:
        advice = "free space on its disk, or move a corrupt file away"
        print(f"test: cannot use {records.directory() / records.FILE_NAME}: {error}; {advice}", file=sys.stderr)
    except (KeyboardInterrupt, Interrupted) as error:
        resume = f"; to go on: tools/test --{options.mode or 'full'} --resume" if options.run_number else ""
        print(f"test: {str(error) or 'interrupted'}{resume}", file=sys.stderr)
        return INTERRUPTED_STATUS
    return 1


def _move_to_own_checkout(options: Options, stored: Records) -> None:
    """If the run can be resumed, this process becomes the tools/test of the run's own checkout."""
    variables = [name for name in CHANGING_VARIABLES if os.environ.get(name)]
    if options.resume is not None:
        if variables:
            raise RunnerError(f"--resume cannot go with {variables[0]}; unset it")
        commit, run = checkouts.run_to_resume(ROOT, stored, options.mode, options.resume)
    elif not options.is_standard_full_run or options.request.only:
        return
    elif variables or checkouts.has_changes(ROOT):
        reason = f"{variables[0]} is set" if variables else "this is not a git checkout without changes"
        print(f"This run takes place here and cannot be resumed, because {reason}.")
        return
    else:
        commit, run = checkouts.describe(ROOT), None
    if options.resume is not None and (checkouts.describe(ROOT) != commit):
        print(f"This run tests commit {commit[:12]}, not the present state of {ROOT}.")
    if not run:
        checkouts.check_can_run(ROOT, commit)
    with checkouts.own_checkout(ROOT, commit) as (checkout, lock):
        run = run or stored.begin(commit, _seed(options), options.mode, resumable=True)
        stored.close()
        os.set_inheritable(lock, True)
        os.environ["TRAINFS_TEST_RECORDS"] = str(stored.file.parent)
        os.chdir(checkout)
        sys.stdout.flush()
        runner = str(checkout / "tools/dev/run_tests.py")
        os.execv(sys.executable, [sys.executable, runner, *sys.argv[1:], f"--run={run.number}"])


def _seed(options: Options) -> str:
    return os.environ.get("TRAINFS_SEED") or (str(random.randrange(2, 1 << 30)) if options.request.full else FIXED_SEED)


def _choose(options: Options) -> tuple[list[Test], list[str]]:
    """Returns the tests, and advice for the end of the run."""
    tests, table = find_tests(ROOT), read_table(ROOT)
    if not options.changed:
        return select(tests, options.request, table), []
    if (paths := changed_files(options.since)) is None:
        raise RunnerError(f"--changed needs a git checkout, and `git status` fails in {ROOT}")
    chosen = select_for_changes(Sources(ROOT), tests, table, paths)
    advice = [f"for this change, also run: {command}" for command in chosen.by_hand]
    if chosen.unknown_paths:
        advice.append(f"the first check is included, because {FILE} has no rule for {chosen.unknown_paths[0]}")
    return chosen.tests, advice if paths else ["no file has changed; --since COMMIT compares with an earlier commit"]


def _schedule(options: Options, stored: Records) -> Schedule:
    return Schedule(stored.times(options.mode), options.jobs, len(os.sched_getaffinity(0)))


def _listing(options: Options) -> list[str]:
    if not options.lists_times and options.resume is None:
        return list(dict.fromkeys(test.name for test in _choose(options)[0]))
    with contextlib.closing(Records(records.directory())) as stored:
        if options.resume is not None:
            commit, run = checkouts.run_to_resume(ROOT, stored, options.mode, options.resume)
            if not run or (missing := stored.missing(run)) is None:
                raise RunnerError(f"no run of commit {commit[:12]} has begun; leave out --resume to list all tests")
            return missing
        schedule = _schedule(options, stored)
    lines = [f"{'wall s':>8}{'CPU s':>8}  test"]
    for test in (test for stage in schedule.stages(_choose(options)[0]) for test in stage.tests):
        times = schedule.times_of(test)
        figures = f"{times.wall_seconds:8.1f}{times.cpu_seconds:8.1f}" if times else f"{'-':>8}{'-':>8}"
        lines.append(f"{figures}  {test.label}")
    return lines


def _run(options: Options, stored: Records) -> int:
    started = time.monotonic()
    schedule = _schedule(options, stored)
    tests, advice = _choose(options)
    if options.run_number:
        run = stored.run(options.run_number)
    else:
        run = stored.begin(checkouts.describe(ROOT), _seed(options), options.mode, resumable=False)
    earlier = stored.results(run)
    for test in tests:  # What the machine lacked may be there now.
        if test.label in earlier and earlier[test.label].is_skipped:
            del earlier[test.label]
    _set_environment(options, run)
    tally = Tally(read_expected_skips(ROOT / "test/expected_skips.txt") if os.environ.get("CI") == "true" else None)
    whole = tests
    if options.run_number:
        whole = _choose(dataclasses.replace(options, request=dataclasses.replace(options.request, only="")))[0]
        print(f"commit {run.commit[:12]} in {ROOT}: {len(earlier)} of {len(whole)} tests have a result")
    stored.set_tests(run, whole)
    for test in whole:
        if test.label in earlier:
            tally.add_earlier(test, earlier[test.label])
    print(f"replay this run with TRAINFS_SEED={run.seed}", flush=True)
    if left := [test for test in tests if test.label not in earlier]:
        _announce(left, options, schedule)
        _execute(left, options, schedule, tally, functools.partial(stored.add, run))
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    print(tally.slowest())
    minutes, cpu_minutes = (time.monotonic() - started) / 60, (used.ru_utime + used.ru_stime) / 60
    print(f"this took {minutes:.1f} minutes and {cpu_minutes:.1f} CPU minutes, with the builds", *advice, sep="\n")
    if missing := stored.missing(run):
        print(f"{len(missing)} of {len(whole)} tests have not run")
    elif options.run_number:
        skipped = sum(result.is_skipped for result in stored.results(run).values())
        exception = f", except for {skipped} skipped tests, which --resume tries again" if skipped else ""
        print(f"the record of commit {run.commit[:12]} is complete{exception}")
    if options.run_number:
        _name_failures_of_other_runs(stored, run)
    print(tally.summary())
    return 0 if tally.succeeded() else 1


def _name_failures_of_other_runs(stored: Records, run: Run) -> None:
    others = [other for other in stored.resumable_runs(run.mode) if other != run and other.commit == run.commit]
    for other in others:
        for label, result in stored.results(other).items():
            if result.failed:
                print(f"{label} has failed in another run of this commit, with TRAINFS_SEED={other.seed}")


def _announce(tests: Sequence[Test], options: Options, schedule: Schedule) -> None:
    seconds = schedule.estimate_seconds(tests)
    if seconds is None and options.request.scope is Scope.CHECK and not options.changed:
        capacity = quickstart_estimate.measure()
        minutes = max(FIRST_CHECK_CPU_MINUTES / capacity.cpus, FIRST_CHECK_MINUTES_MIN) / capacity.speed
        print(f"After the quickstart, this takes about {minutes:.0f} minutes with this machine's CPUs and their load.")
    elif seconds is None and options.request.full and not options.request.only:
        print("On two cores, all tests take several hours.")
    elif seconds is not None and seconds >= 90:
        print(
            f"By their times on this machine, {len(tests)} tests take about {seconds / 60:.0f} minutes after the build."
        )


def _execute(
    tests: Sequence[Test], options: Options, schedule: Schedule, tally: Tally, store: Callable[[Test, Result], None]
) -> None:
    plain = Build(options.plain_build)
    if not plain.configure():
        tally.add(Test("builds", options.plain_build), Result(failed=1, reasons=["cannot configure it"]))
        return
    if differing := plain.tests("unit").keys() ^ declared_units(ROOT).keys():
        advice = "write its test() call as the others are written, or remove the build if it has -Dtests=false"
        raise RunnerError(f"meson and test/unit/*/meson.build disagree about the test '{min(differing)}'; {advice}")
    with _python3_being_this_one():
        Execution(options, read_table(ROOT), schedule, tally, store).run(tests)


def _set_environment(options: Options, run: Run) -> None:
    os.environ.update(TRAINFS_SEED=run.seed, TRAINFS_MOUNT_OPTIONS=options.mount_options)
    os.environ.update(TRAINFS_FORM="full" if options.request.full else "short")
    os.environ.update(TRAINFS_MANAGER="no", TRAINFS_DEFAULT_LAYOUT="plain")
    os.environ["OPENBLAS_NUM_THREADS"] = "1"  # Its threads spin while they wait for a CPU that another test has.
    if options.mode == "long":
        os.environ.update(LONG_FORMS)
    if options.mode == "quick":
        os.environ["TRAINFS_BUILD"] = str(ROOT / options.plain_build)
        os.environ.setdefault("TRAINFS_TIME_FACTOR", str(QUICK_TIME_FACTOR))
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))


@contextlib.contextmanager
def _python3_being_this_one() -> Iterator[None]:
    """The scripts start thousands. That of a version manager is slow to start, and lacks the distribution's modules."""
    with tempfile.TemporaryDirectory(prefix="trainfs-python-") as directory:
        os.chmod(directory, 0o755)  # Some run as other users.
        os.symlink(sys.executable, os.path.join(directory, "python3"))
        os.environ["PATH"] = directory + os.pathsep + os.environ["PATH"]
        os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # Otherwise each of them compiles the harness again.
        yield
