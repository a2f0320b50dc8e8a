"""Runs the external linters. Each method returns findings; an empty list means that the files are clean."""

import os
import re
import shutil
import subprocess
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from pathlib import Path

import cache
from batches import Unit, check_in_batches
from compilation import COMPILER, SCANNER, Compilation
from progress import run_parallel
from tree import ROOT, SOURCE_SUFFIXES, Language, LintError, digest, first_line, language

CLANG_FORMAT = "clang-format-19"
CLANG_TIDY = "clang-tidy-22"
SHELLCHECK = "shellcheck"
DIAGNOSTIC = re.compile(r"^(?=.+:\d+:\d+: (?:warning|error): )", re.MULTILINE)


@dataclass(frozen=True)
class Job:
    command: list[str]
    cache_key: str | None  # None: the result is not cached.


def execute(command: list[str]) -> subprocess.CompletedProcess[str]:
    return subprocess.run(command, cwd=ROOT, capture_output=True, text=True, errors="replace", check=False)


def run(command: list[str]) -> list[str]:
    """Runs a linter that reports findings through its exit status."""
    done = execute(command)
    return [] if done.returncode == 0 else [failure(done)]


def failure(done: subprocess.CompletedProcess[str]) -> str:
    return f"{(done.stdout + done.stderr).strip()}\n{Path(done.args[0]).name} exited with status {done.returncode}"


def identity(program: str) -> list[str]:
    """Identifies a linter's version. The rest of the --version output names the host's CPU."""
    return [line for line in execute([program, "--version"]).stdout.splitlines() if re.search(r"\d\.\d", line)]


def install_debian_packages() -> None:
    programs = (CLANG_FORMAT, CLANG_TIDY, SCANNER, COMPILER, SHELLCHECK)
    if not all(map(shutil.which, programs)):
        subprocess.run([ROOT / "tools/deps", "--lint"], check=False)
    if missing := [program for program in programs if not shutil.which(program)]:
        raise LintError(f"not installed: {', '.join(missing)}; run tools/deps --lint as root")


def sourced_scripts(scripts: list[str]) -> dict[str, list[str]]:
    """Maps each script to itself and to all scripts that it may source, judged by their file names."""
    direct = {}
    for path in scripts:
        arguments = re.findall(r"(?:(?<![\w.])\.|\bsource)[ \t=](.*)", (ROOT / path).read_text(errors="replace"))
        names = set(re.findall(r"[\w.+-]+", " ".join(arguments)))
        direct[path] = [each for each in scripts if os.path.basename(each) in names]
    reached = {path: [path] for path in scripts}
    for found in reached.values():
        for path in found:  # It grows meanwhile.
            found.extend([each for each in direct[path] if each not in found])
    return reached


class Linters:
    def __init__(self, files: list[str], exempt: set[str], jobs: int) -> None:
        """`files` are all files of the checkout. Installs the linters that are missing."""
        self.files = files
        self.exempt = exempt
        self.covered = set(files) - exempt
        self.jobs = jobs
        install_debian_packages()
        cache.prepare()
        python_linters = cache.python_linters()
        self.ruff_program = str(python_linters / "ruff")
        self.mypy_program = str(python_linters / "mypy")

    def clang_format(self, paths: list[str], fix: bool) -> list[str]:
        return run([CLANG_FORMAT, "--style=file:.clang-format", *(["-i"] if fix else ["-n", "--Werror"]), *paths])

    def ruff_format(self, paths: list[str], fix: bool) -> list[str]:
        if fix:  # Sorts the imports. ruff_check() reports what this cannot fix.
            self.ruff("check", "--select=I", "--fix-only", *paths)
        return self.ruff("format", *([] if fix else ["--check"]), *paths)

    def ruff_check(self, paths: list[str]) -> list[str]:
        return self.ruff("check", "--output-format=concise", *paths)

    def ruff(self, action: str, *arguments: str) -> list[str]:
        return run([self.ruff_program, action, "--config=ruff.toml", "--no-cache", *arguments])

    def mypy(self, paths: list[str]) -> list[str]:
        """Checks one folder at a time, because scripts in different folders can have the same name."""
        # Exempt modules have no annotations and get none, so new code may call them.
        untyped = sorted({Path(path).stem for path in self.all_in(Language.PYTHON) if path in self.exempt})
        options = ["--config-file=mypy.ini", *(f"--untyped-calls-exclude={module}" for module in untyped)]
        inputs = [Path(self.mypy_program).parts[-3], digest("mypy.ini"), options, self.digests(Language.PYTHON)]
        jobs = []
        for folder in sorted({os.path.dirname(path) for path in paths}):
            group = [path for path in paths if os.path.dirname(path) == folder]
            jobs.append(Job([self.mypy_program, *options, *group], cache.key(inputs, group)))
        return self.run_jobs(jobs, run)

    def shellcheck(self, paths: list[str]) -> list[str]:
        inputs = cache.key(identity(SHELLCHECK), digest(".shellcheckrc"))
        sourced = sourced_scripts(self.all_in(Language.SHELL))
        jobs = []
        for path in paths:
            dialect = [] if first_line(path).startswith((b"#!", b"# shellcheck shell=")) else ["--shell=bash"]
            contents = [(each, digest(each)) for each in sourced[path]]
            jobs.append(Job([SHELLCHECK, "--format=gcc", *dialect, path], cache.key(inputs, contents)))
        return self.run_jobs(jobs, run)

    def clang_tidy(self, paths: list[str], compilation: Compilation) -> list[str]:
        """Checks a header with the sources in `paths` that include it, or alone if there are none."""
        dependencies = compilation.dependencies(paths, shutil.which(COMPILER) or COMPILER, self.jobs)
        sources = [path for path in paths if path.endswith(SOURCE_SUFFIXES)]
        included = {name for path in sources for name in dependencies.get(path, {})}
        inputs = [identity(CLANG_TIDY), digest(".clang-tidy")]
        units = []
        for path in sorted({*sources, *(set(paths) - included)}):
            key = None
            if path in dependencies:
                contents = sorted(
                    (name, digest(file), name in self.covered) for name, file in dependencies[path].items()
                )
                key = cache.key(inputs, path, compilation.portable_flags(path), contents)
            if key is None or not cache.is_clean(key):
                units.append(Unit(path, compilation.flags(path), key, frozenset(dependencies.get(path, ()))))
        command = [CLANG_TIDY, "--quiet", "--config-file=.clang-tidy"]
        findings, alone = check_in_batches(units, command, self.run_clang_tidy, self.jobs)
        jobs = [Job([*command, unit.path, "--", *unit.flags], unit.cache_key) for unit in alone]
        return list(dict.fromkeys([*findings, *self.run_jobs(jobs, self.run_clang_tidy)]))

    def run_clang_tidy(self, command: list[str]) -> list[str]:
        done = execute(command)
        findings = []
        for diagnostic in DIAGNOSTIC.split(done.stdout)[1:]:
            location, _, message = diagnostic.partition(": ")
            file = os.path.relpath((ROOT / location.rsplit(":", 2)[0]).resolve(), ROOT)
            # A compiler error prevents the analysis, so it counts in any file.
            if file in self.covered or message.startswith("error"):
                findings.append(diagnostic.rstrip().replace(f"{ROOT}/", ""))
        if done.returncode != 0 and not findings:
            findings.append(failure(done))
        return findings

    def run_jobs(self, jobs: Iterable[Job], runner: Callable[[list[str]], list[str]]) -> list[str]:
        def run_job(job: Job) -> list[str]:
            findings = runner(job.command)
            if job.cache_key and not findings:
                cache.mark_clean(job.cache_key)
            return findings

        pending = [job for job in jobs if not (job.cache_key and cache.is_clean(job.cache_key))]
        if not pending:
            return []
        program = Path(pending[0].command[0]).name
        print(f"{program}: {len(pending)} to check", flush=True)
        results = run_parallel(program, run_job, pending, self.jobs)
        # Several sources can report the same finding in a header.
        return list(dict.fromkeys(finding for findings in results for finding in findings))

    def all_in(self, wanted: Language) -> list[str]:
        return [path for path in self.files if language(path) is wanted]

    def digests(self, wanted: Language) -> list[tuple[str, str]]:
        return [(path, digest(path)) for path in self.all_in(wanted)]
