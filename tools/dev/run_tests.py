"""Installs missing dependencies, builds, and runs the tests. The last line is "N passed, N failed[, N skipped]".

  test                   the fast run, at most 15 minutes on two cores with a warm compiler cache: lint, the unit
                         tests, and the short form of every script that is not marked "Full only"
  test --full            every test, several hours: lint, the unit tests under the address, undefined-behavior and
                         thread sanitizers, the fuzzers, the full form of every script, unit tests without io_uring and
                         on XFS, the model tests on sanitized daemons, upgrades from each release, and emulated kernels
  test --long            --full with the long forms: 1,000 power cuts, 50 rounds of kill -9, an hour for each fuzzer
                         and more. This takes many hours, so combine it with --only
  test --only PATTERN    only the tests whose name or path contains PATTERN, including fuzzers and full-only scripts:
                         --only unit/, --only cluster/kill, --only cluster/posix/, --only 'unit/oss (tsan)',
                         --only 'cluster/soak (asan)'
  test --kernel VERSION  boot Debian's Linux 6.1 or 6.12 under emulation, and run the short form of the scripts that are
                         marked "Old kernel" in it; with --only, of any scripts. The first run downloads QEMU and the
                         kernel. Time limits are five times as long
  test --list            print the names of the selected tests and run nothing
  test --no-sanitizers   run the unit tests without sanitizers even with --full, and run no fuzzers
  test --fuzz-seconds N  run the fuzzers too, each for N seconds (default: 5)
  test --timeout S       time limit for one program or script (default: 600; 4 hours with --long)
  test --jobs N          how many unit tests and scripts run at once (default: 4; 2 with --full)
  test -o OPTIONS        run only the scripts, and add these options to their mounts: -o uring=on,nolocal_reads

lint is tools/lint. Without --full or CI=true, it runs clang-tidy only on the files that you have changed.
unit/ are the tests of the meson suite `unit`, mostly Catch2 programs. fuzz/ are libFuzzer programs.
cluster/ are the scripts below test/cluster, with real daemons and mounts. clients/ are the scripts in test/clients,
with real applications. packages/ install the packages, the tarball and a clone in minimal Debian systems.

Before the last line, a line "failed: TEST: REASON" names each failed script or test case.
A test is "skipped" if this machine lacks something that it needs, and "partial" if only a part of it was skipped.
With CI=true in the environment, a skip that is not listed in test/expected_skips.txt fails the run.
A randomized test that fails prints its seed. To replay it: TRAINFS_SEED=N tools/test --only NAME.
The fast run always uses the same seed. --full and --long draw a new one, and print it.
CONTRIBUTING.md explains how to add a test.
"""
import argparse
import concurrent.futures
import contextlib
import json
import os
import random
import resource
import shlex
import signal
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

import sanitized
from results import SKIP_STATUS, Result, Tally, catch_result, read_expected_skips, script_result
from run_scripts import ScriptRunner, unmount_below
from selection import PLAIN_BUILD, Request, SelectionError, Test, declared_units, find_tests, select

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
# Most scripts wait more than they compute. The full run compiles its sanitized builds in the idle time instead.
FAST_JOBS, FULL_JOBS = 4, 2
XFS_SECONDS = 60  # to make and unmount the file system of a unit test
FUZZERS_AT_ONCE = 4
LINT_SECONDS = 3600  # With an empty cache, clang-tidy needs longer than any test.
FUZZ_END_SECONDS = 240  # for a fuzzer to end after its search: with its last input, and the sanitizer's check for leaks
# Name of a build -> meson options. Sanitized builds run the Catch2 programs, the fuzzers and a few scripts; how long they take to
# compile is most of what they cost, so they are optimized only a little, and not asked in two ways for the same mistakes.
SANITIZED = ["-Db_lundef=false", "-Doptimization=1"]
SEEN_BY_ADDRESS = "-fno-sanitize=null,object-size,vptr"
BUILDS = {
    "build": [],
    "build-asan": ["-Db_sanitize=address,undefined", "-Dfuzzers=true", f"-Dcpp_args=-gline-tables-only {SEEN_BY_ADDRESS}",
                   *SANITIZED],
    "build-tsan": ["-Db_sanitize=thread", *SANITIZED],
}
# The threads of one life between power cuts are those of another: there are fewer where only threads are looked at.
SHORTER_FORMS = {"build-tsan": {"TRAINFS_POWER_CUTS": "8"}}
# What --long says to tests that have a long form; without it each has its own short one.
LONG_FORMS = {"TRAINFS_POWER_CUTS": "1000", "TRAINFS_SCHEDULES": "1000", "TRAINFS_KILL_ROUNDS": "50",
              "TRAINFS_BIG_DIRECTORY": "1000000", "TRAINFS_SOURCE_FILES": "30000", "TRAINFS_TWO_CLIENTS_SECONDS": "600",
              "TRAINFS_HISTORIES_SECONDS": "6000", "TRAINFS_DAMAGED_STORES": "3000"}
FAST_RUN_SEED = "1"
LONG_FUZZ_SECONDS, LONG_TIMEOUT = 3600, 4 * 3600


# ---- programs that meson knows ----

def meson_tests(build_name, suite):
    """What `meson introspect` says about each test of a suite, by name; empty if that build is not configured."""
    if not os.path.exists(os.path.join(ROOT, build_name, "build.ninja")):
        return {}
    done = subprocess.run(["meson", "introspect", "--tests", os.path.join(ROOT, build_name)],
                          stdout=subprocess.PIPE, text=True)
    tests = json.loads(done.stdout) if done.returncode == 0 else []
    return {test["name"]: test for test in tests if suite in suites_of(test)}


def suites_of(meson_test):
    return {each.split(":")[-1] for each in meson_test["suite"]}


def configured_units():
    return {name: suites_of(test) for name, test in meson_tests(PLAIN_BUILD, "unit").items()}


def is_script(command):
    return any(word.endswith(".sh") for word in command)


def targets(tests):
    """The ninja targets of the unit tests, fuzzers and sanitized scripts among `tests`, the same in every build."""
    known = meson_tests(PLAIN_BUILD, "unit")
    commands = [known[test.stem]["cmd"] for test in tests if test.kind == "unit"]
    plain = os.path.realpath(os.path.join(ROOT, PLAIN_BUILD))
    daemons = list(sanitized.DAEMONS) if any(test.script and test.sanitizer for test in tests) else []
    return daemons + [os.path.relpath(os.path.realpath(command[0]), plain) for command in commands if not is_script(command)] + [
        f"test/fuzz/{test.stem}_fuzz" for test in tests if test.kind == "fuzz"]


def build_command(name, only_targets):
    return ["env", "TARGETS=" + " ".join(only_targets), os.path.join(ROOT, "tools/build"), os.path.join(ROOT, name),
            *BUILDS[name]]


def build(name, only_targets, tally):
    """Returns whether the build succeeded. A failed build counts as a failed test."""
    print(f"== {name}", flush=True)
    started = time.monotonic()
    if subprocess.run(build_command(name, only_targets), stdin=subprocess.DEVNULL).returncode == 0:
        return True
    tally.add(Test("builds", name), Result(failed=1, output="the build failed"), time.monotonic() - started)
    return False


@contextlib.contextmanager
def building_ahead(chosen):
    """Compiles `chosen`, build name -> targets, with processor time that nobody else wants (SCHED_IDLE of sched(7)). What
    is not done at the end of the context, or fails, is for build(), which also says so."""
    commands = "; ".join(shlex.join(build_command(name, only_targets)) for name, only_targets in chosen.items())
    # With autogroups, a new session gets a full share of the processors whatever the policy of its processes.
    commands = "echo 19 >/proc/self/autogroup; " + commands
    alive, held_by_all = os.pipe()
    process = subprocess.Popen(["chrt", "--idle", "0", "bash", "-c", commands], stdin=subprocess.DEVNULL,
                               stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True,
                               pass_fds=[held_by_all])
    os.close(held_by_all)
    try:
        yield
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)  # ninja makes again what it has not noted as done
        process.wait()
        os.read(alive, 1)  # ends with the last of them: two ninjas would undo each other's work
        os.close(alive)


def ending(status):
    """How a program ended that did not end well; "" if it did. `status` as subprocess has it."""
    if status < 0:
        return f"killed by {signal.Signals(-status).name}"
    return f"exited with status {status}" if status > 0 else ""


def run_program(build_name, command, seconds):
    """(exit status or None after `seconds`, output): what it printed, then what its sanitizer or an assertion says, then
    how it ended, so that the end of the output tells why."""
    try:
        done = subprocess.run(command, timeout=seconds, stdin=subprocess.DEVNULL, capture_output=True,
                              env={**SHORTER_FORMS.get(build_name, {}), **os.environ, **sanitized.options(Path(ROOT))},
                              cwd=os.path.join(ROOT, build_name))  # what meson's paths are relative to
        code, said = done.returncode, [done.stdout, done.stderr, ending(done.returncode).encode()]
    except subprocess.TimeoutExpired as late:
        code, said = None, [late.stdout or b"", late.stderr or b"", f"timed out after {seconds} s".encode()]
    return code, "\n".join(text for each in said if (text := each.decode(errors="replace").strip()))


def run_unit(build_name, command, timeout, wrapper=()):
    if is_script(command):
        return script_result(*run_program(build_name, command, timeout))
    with tempfile.NamedTemporaryFile(suffix=".xml") as report:
        reporters = ["-r", "compact", "-r", f"junit::out={report.name}"]
        status, output = run_program(build_name, [*wrapper, *command, *reporters], timeout)
        if wrapper and status == SKIP_STATUS and not os.path.getsize(report.name):
            return script_result(status, output)
        return catch_result(status, output, Path(report.name))


def run_unit_on_xfs(build_name, command, timeout):
    with tempfile.TemporaryDirectory(prefix="trainfs-test-", dir="/var/tmp") as work:
        try:
            wrapper = ["env", f"ROOT={ROOT}", f"WORK={work}", "bash", f"{ROOT}/test/lib/harness/on_xfs.sh",
                       "timeout", "--foreground", "--signal=KILL", str(timeout)]  # The wrapper outlives the program.
            return run_unit(build_name, command, timeout + XFS_SECONDS, wrapper)
        finally:
            unmount_below(work)


def run_command(build_name, command, timeout):
    code, output = run_program(build_name, command, timeout)
    return Result(passed=int(code == 0), failed=int(code != 0), output=output)


def in_ci() -> bool:
    return os.environ.get("CI") == "true"


def run_lint(everything: bool) -> Result:
    """Lint reports its progress on standard error, which stays the terminal."""
    command = ["tools/lint"] if everything else ["tools/lint", "--changed"]
    done = subprocess.run(command, cwd=ROOT, timeout=LINT_SECONDS, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          text=True, errors="replace")
    return Result(passed=int(done.returncode == 0), failed=int(done.returncode != 0), output=done.stdout)


# ---- all of it ----

class Runner:
    """Runs tests of one build that has been compiled, and adds their results to `tally`."""

    def __init__(self, build_name, args, tally):
        self.args, self.tally = args, tally
        self.meson = {kind: meson_tests(build_name, kind) for kind in ("unit", "fuzz")}
        self.scripts = ScriptRunner(args.timeout)

    def run_all(self, tests):
        """Lint comes first because it fails most often, then the longest tests, so that the run does not end with them."""
        lint, fuzzers = ([test for test in tests if test.kind == kind] for kind in ("lint", "fuzz"))
        others = sorted((test for test in tests if test not in lint + fuzzers), key=lambda test: -test.duration_seconds)
        emulated = [test for test in others if test.kernel]
        others = [test for test in others if not test.kernel]
        self.run_at_once(lint, 1)
        for commit in sorted({test.release for test in others if test.release and (self.args.full or test.full_only)}):
            self.provide(f"release-{commit}", "tools/dev/build_release", commit)
        for program in sorted({test.needs for test in others if test.needs}):
            self.provide(program.rpartition("/")[2], program)
        self.run_at_once([test for test in others if not test.alone], self.args.jobs)
        self.run_at_once([test for test in others if test.alone], 1)
        self.run_at_once(fuzzers, FUZZERS_AT_ONCE)
        for version in sorted({test.kernel for test in emulated}):
            if self.provide(f"linux-{version}", "tools/deps", "--kernel", version):
                guests = [test for test in emulated if test.kernel == version]
                self.run_at_once([test for test in guests if not test.alone], min(self.args.jobs, os.cpu_count() or 1))
                self.run_at_once([test for test in guests if test.alone], 1)

    def provide(self, name, *command):
        """Runs a command that gets what tests need, and returns whether it succeeded. If not, that counts as a failed test."""
        print(f"== {name}", flush=True)
        started = time.monotonic()
        status = subprocess.run(command, cwd=ROOT, stdin=subprocess.DEVNULL).returncode
        if status in (0, SKIP_STATUS):  # The tests report a skip themselves.
            return True
        result = Result(failed=1, reasons=[f"{shlex.join(command)} failed"])
        self.tally.add(Test("builds", name), result, time.monotonic() - started)
        return False

    def run_at_once(self, tests, jobs):
        """An interrupt or an exception leaves no script running."""
        with concurrent.futures.ThreadPoolExecutor(jobs) as pool:
            try:
                for done in concurrent.futures.as_completed([pool.submit(self.timed, test) for test in tests]):
                    self.tally.add(*done.result())
            except BaseException:
                pool.shutdown(wait=False, cancel_futures=True)
                self.scripts.interrupt()
                raise

    def timed(self, test):
        started = time.monotonic()
        try:
            result = self.run(test)
        except (OSError, subprocess.SubprocessError) as error:  # The summary must still come, and name this test.
            result = Result(failed=1, output=traceback.format_exc(), reasons=[f"cannot run it: {error}"])
        return test, result, time.monotonic() - started

    def run(self, test):
        if test.script:
            return self.scripts.run(test)
        if test.kind == "lint":
            return run_lint(everything=self.args.full or in_ci())
        if test.stem not in self.meson[test.kind]:
            return Result(failed=1, output=f"{test.build} has no meson test '{test.stem}' in the suite '{test.kind}'")
        command = self.meson[test.kind][test.stem]["cmd"]
        if test.variant == "xfs":
            return run_unit_on_xfs(test.build, command, self.args.timeout)
        if test.variant == "epoll":
            seccomp = [sys.executable, f"{ROOT}/test/lib/preload/without_io_uring.py"]
            return run_unit(test.build, command, self.args.timeout, seccomp)
        if test.kind == "unit":
            return run_unit(test.build, command, self.args.timeout)
        seconds = self.args.fuzz_seconds
        return run_command(test.build, [*command, f"-max_total_time={seconds}"], seconds + FUZZ_END_SECONDS)


@contextlib.contextmanager
def python3_being_this_one():
    """For the scripts, which start thousands: a version manager's takes a fifth of a second each time, and lacks the
    distribution's modules."""
    with tempfile.TemporaryDirectory(prefix="trainfs-python-") as directory:
        os.chmod(directory, 0o755)  # some run as other users
        os.symlink(sys.executable, os.path.join(directory, "python3"))
        os.environ["PATH"] = directory + os.pathsep + os.environ["PATH"]
        os.environ.pop("PYTHONDONTWRITEBYTECODE", None)  # Otherwise each of them compiles the harness again.
        yield


def chosen_tests(units, args):
    return select(find_tests(Path(ROOT), units), args.request)


def run_all(expected, args, tally):
    """`expected` is the selection from before the build. After it, meson says which unit tests exist."""
    everything = any(test.kind == "lint" for test in expected)  # Lint compiles the tests too.
    if not build(PLAIN_BUILD, ["programs", "plain_tests", *(["meson-test-prereq"] if everything else [])], tally):
        return
    if not (units := configured_units()):
        raise SelectionError(f"meson lists no unit tests in {PLAIN_BUILD}/; remove that directory and run again")
    chosen = chosen_tests(units, args)
    by_build = {name: [test for test in chosen if test.build == name] for name in BUILDS}
    pending = {name: targets(tests) for name, tests in by_build.items() if tests}
    unit_programs = pending.pop(PLAIN_BUILD, [])
    if unit_programs and not everything and not build(PLAIN_BUILD, unit_programs, tally):
        return
    with building_ahead(pending):
        Runner(PLAIN_BUILD, args, tally).run_all(by_build[PLAIN_BUILD])
    for name in list(pending):
        wanted = pending.pop(name)
        with building_ahead(pending):
            if build(name, wanted, tally):
                Runner(name, args, tally).run_all(by_build[name])


def parse_arguments():
    parser = argparse.ArgumentParser(prog="test", description=__doc__, usage=argparse.SUPPRESS,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--only", default="", help=argparse.SUPPRESS)
    parser.add_argument("--no-sanitizers", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("-o", dest="mount_options", default="", help=argparse.SUPPRESS)
    parser.add_argument("--kernel", default="", choices=("6.1", "6.12"), help=argparse.SUPPRESS)
    parser.add_argument("--list", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("--full", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("--long", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("--fuzz-seconds", type=int, help=argparse.SUPPRESS)
    parser.add_argument("--timeout", type=int, help=argparse.SUPPRESS)
    parser.add_argument("--jobs", type=int, help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.jobs is not None and args.jobs < 1:
        parser.error("--jobs must be at least 1")
    args.full = args.full or args.long
    args.jobs = args.jobs or (FULL_JOBS if args.full else FAST_JOBS)
    args.request = Request(only=args.only, full=args.full, sanitizers=not args.no_sanitizers,
                           fuzzers=args.fuzz_seconds is not None, scripts_only=bool(args.mount_options),
                           kernel=args.kernel)
    args.fuzz_seconds = args.fuzz_seconds or (LONG_FUZZ_SECONDS if args.long else 5)
    args.timeout = args.timeout or (LONG_TIMEOUT if args.long else 600)
    return args


def main():
    args = parse_arguments()
    expected = chosen_tests(configured_units() | declared_units(Path(ROOT)), args)
    if args.list:
        return print("\n".join(dict.fromkeys(test.name for test in expected)))
    if os.geteuid() != 0:
        sys.exit("test: must run as root, because the tests mount file systems")
    if args.long:
        os.environ.update(LONG_FORMS)
    if not (args.only or args.kernel or args.long):
        print("On two cores, this takes " + ("several hours." if args.full else "about 15 minutes, or 25 with the first build."))
    seed = os.environ.setdefault("TRAINFS_SEED", str(random.randrange(2, 1 << 30)) if args.full else FAST_RUN_SEED)
    print(f"replay this run with TRAINFS_SEED={seed}", flush=True)
    os.environ["TRAINFS_FORM"] = "full" if args.full else "short"
    os.environ.update(TRAINFS_MANAGER="no", TRAINFS_DEFAULT_LAYOUT="plain")
    os.environ["OPENBLAS_NUM_THREADS"] = "1"  # Its threads spin while they wait for a CPU that another test has.
    os.environ["TRAINFS_MOUNT_OPTIONS"] = args.mount_options
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    tally = Tally(read_expected_skips(Path(ROOT, "test/expected_skips.txt")) if in_ci() else None)
    with python3_being_this_one():
        run_all(expected, args, tally)
    print(tally.summary())
    sys.exit(0 if tally.succeeded() else 1)


if __name__ == "__main__":
    try:
        main()
    except SelectionError as error:
        sys.exit(f"test: {error}")
