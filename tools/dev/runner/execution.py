"""Builds what the selected tests need, runs them, and hands each result to the tally and the records."""

import concurrent.futures
import shlex
import subprocess
import time
import traceback
from collections.abc import Callable, Mapping, Sequence

from . import ROOT, sanitized
from .builds import MESON_OPTIONS, Build, MesonTest, compiling_ahead
from .options import Options
from .processes import Processes
from .programs import Program, run_lint
from .results import SKIP_STATUS, Result, Tally
from .schedule import Schedule, Stage
from .scripts import run_script
from .selection import PLAIN_BUILD, Test
from .sources import Sources
from .table import Table

TARGETS_OF_EVERY_SCRIPT = ("cluster_programs", "test/libstepped_clock.so")


def needed_targets(
    tests: Sequence[Test], units: Mapping[str, MesonTest], named_by: Callable[[Test], set[str]]
) -> dict[str, list[str]]:
    """The ninja targets of each build. `named_by` gives the further programs that a script's files name."""
    targets: dict[str, set[str]] = {name: set() for name in MESON_OPTIONS}
    for test in tests:
        if test.kind == "unit":
            # Python starts the servers of a sanitized test, and takes them from the plain build.
            for target in units[test.stem].targets:
                targets[test.build if target.startswith("test/") else PLAIN_BUILD].add(target)
        elif test.kind == "fuzz":
            targets[test.build].add(f"test/fuzz/{test.stem}_fuzz")
        elif test.script:
            targets[PLAIN_BUILD].update(TARGETS_OF_EVERY_SCRIPT, named_by(test))
            if test.form == "full" or test.full_only:
                targets[PLAIN_BUILD].add("programs")
            if test.sanitizer:
                targets[test.build].update(sanitized.DAEMONS)
    return {name: sorted(wanted) for name, wanted in targets.items() if wanted}


class Execution:
    """Used from the main thread. A build or a download that fails counts as a failed test, but is not stored."""

    def __init__(
        self, options: Options, table: Table, schedule: Schedule, tally: Tally, store: Callable[[Test, Result], None]
    ) -> None:
        self._options, self._table, self._schedule, self._tally, self._store = options, table, schedule, tally, store
        self._plain = Build(options.plain_build)
        self._processes = Processes()

    def run(self, tests: Sequence[Test]) -> None:
        sources = Sources(ROOT)
        existing = {
            name for names in self._plain.targets().values() for name in names
        }  # A build without Go has no agent.
        pending = needed_targets(
            tests,
            self._plain.tests("unit"),
            lambda test: self._table.targets_named_in(sources.text(test.script)) & existing,
        )
        if self._options.compiles_everything:
            pending.setdefault(PLAIN_BUILD, []).extend(["programs", "plain_tests"])
        for name in MESON_OPTIONS:
            build = self._plain if name == PLAIN_BUILD else Build(name)
            targets = pending.pop(name, [])
            with compiling_ahead(pending):
                if not targets or self._provide(build.directory.name, build.command(targets)):
                    self._run_build([test for test in tests if test.build == name], build)
                elif name == PLAIN_BUILD:
                    return

    def _run_build(self, tests: Sequence[Test], build: Build) -> None:
        programs = {(kind, name): test for kind in ("unit", "fuzz") for name, test in build.tests(kind).items()}
        provided: dict[tuple[str, ...], bool] = {}
        for stage in self._schedule.stages(tests):
            ready = []
            for test in stage.tests:
                needs = prerequisites(test)
                for name, command in needs.items():
                    if command not in provided:
                        provided[command] = self._provide(name, command)
                if all(provided[command] for command in needs.values()):
                    ready.append(test)
            self._run_stage(Stage(ready, stage.jobs), build, programs)

    def _provide(self, name: str, command: Sequence[str]) -> bool:
        """Runs a command that builds or downloads what tests need, and returns whether they can run."""
        print(f"== {name}", flush=True)
        started = time.monotonic()
        status = subprocess.run(command, cwd=ROOT, stdin=subprocess.DEVNULL, check=False).returncode
        if status in (0, SKIP_STATUS):  # The tests report a skip themselves.
            return True
        result = Result(failed=1, reasons=[f"{shlex.join(command)} failed"], wall_seconds=time.monotonic() - started)
        self._tally.add(Test("builds", name), result)
        return False

    def _run_stage(self, stage: Stage, build: Build, programs: Mapping[tuple[str, str], MesonTest]) -> None:
        """An interrupt or an exception leaves no test running."""
        with concurrent.futures.ThreadPoolExecutor(stage.jobs) as pool:
            try:
                futures = {
                    pool.submit(self._timed, test, build, programs.get((test.kind, test.stem))): test
                    for test in stage.tests
                }
                for done in concurrent.futures.as_completed(futures):
                    self._store(futures[done], done.result())
                    self._tally.add(futures[done], done.result())
            except BaseException:
                pool.shutdown(wait=False, cancel_futures=True)
                self._processes.interrupt()
                raise

    def _timed(self, test: Test, build: Build, program: MesonTest | None) -> Result:
        started = time.monotonic()
        try:
            result = self._run_test(test, build, program)
        except (OSError, subprocess.SubprocessError) as error:  # The summary must still come, and name this test.
            result = Result(failed=1, output=traceback.format_exc(), reasons=[f"cannot run it: {error}"])
        result.wall_seconds = time.monotonic() - started
        return result

    def _run_test(self, test: Test, build: Build, program: MesonTest | None) -> Result:
        options = self._options
        if test.script:
            return run_script(test, self._plain.directory, self._processes, options.timeout_seconds)
        if test.kind == "lint":
            return run_lint(self._processes, options.lint_options)
        if not program:
            return Result(failed=1, output=f"{test.build} has no meson test '{test.stem}' in the suite '{test.kind}'")
        runnable = Program(self._processes, build.directory, program.command)
        if test.kind == "fuzz":
            return runnable.fuzz(options.fuzz_seconds)
        return runnable.run_unit(test.variant, options.timeout_seconds)


def prerequisites(test: Test) -> dict[str, tuple[str, ...]]:
    """The commands that must have succeeded before the test, by a name for the output."""
    needs: dict[str, tuple[str, ...]] = {}
    if test.kernel:
        needs[f"linux-{test.kernel}"] = ("tools/deps", "--kernel", test.kernel)
    if test.release and (test.form == "full" or test.full_only):
        needs[f"release-{test.release}"] = ("tools/dev/build_release", test.release)
    if test.needs:
        needs[test.needs.rpartition("/")[2]] = (test.needs,)
    return needs
