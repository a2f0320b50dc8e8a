"""Gives a full run a checkout of its own, so that it tests one commit while work goes on, and can be resumed."""

import contextlib
import fcntl
import os
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path

from . import RunnerError
from .mounts import Mounts
from .records import Records, Run, directory

THIS_MODULE = "tools/dev/runner/checkouts.py"


def git(root: Path, *arguments: str) -> str | None:
    """Returns the output, or None if git fails."""
    if not (root / ".git").exists():
        return None
    command = ["git", "--no-optional-locks", "-C", str(root), *arguments]
    done = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
    return done.stdout.strip() if done.returncode == 0 else None


def resolve(root: Path, name: str) -> str | None:
    return git(root, "rev-parse", "--verify", "--quiet", "--end-of-options", f"{name}^{{commit}}")


def has_changes(root: Path) -> bool:
    """Untracked files count, because the runner would find a new script."""
    return git(root, "status", "--porcelain") != ""


def describe(root: Path) -> str:
    head = resolve(root, "HEAD")
    return f"{head}{'-dirty' if has_changes(root) else ''}" if head else "unknown"


def run_to_resume(root: Path, records: Records, mode: str, name: str) -> tuple[str, Run | None]:
    """Returns a commit and its latest run. Without a name, that is an unfinished latest run, or else HEAD.

    TRAINFS_SEED chooses among several runs of the commit.
    """
    runs = records.resumable_runs(mode)
    is_unfinished = not name and runs and records.missing(runs[0]) != []
    commit = runs[0].commit if is_unfinished else resolve(root, name or "HEAD")
    if not commit:
        raise RunnerError(f"--resume: git finds no commit '{name or 'HEAD'}' in {root}")
    runs = [run for run in runs if run.commit == commit]
    seed = os.environ.get("TRAINFS_SEED")
    run = next((run for run in runs if not seed or run.seed == seed), None)
    if runs and not run:
        raise RunnerError(f"the run of {commit[:12]} has the seed {runs[0].seed}, not {seed}; unset TRAINFS_SEED")
    return commit, run


def can_run(root: Path, commit: str) -> bool:
    return git(root, "cat-file", "-e", f"{commit}:{THIS_MODULE}") is not None


def check_can_run(root: Path, commit: str) -> None:
    if not can_run(root, commit):
        raise RunnerError(f"the tools/test of commit {commit[:12]} cannot resume a run; name a later commit")


def path_of(commit: str) -> Path:
    return directory() / "checkouts" / commit[:12]


@contextlib.contextmanager
def reserved(commit: str) -> Iterator[bool]:
    """Yields whether no run of the commit is in progress. If so, none can start within the context."""
    checkout = path_of(commit)
    with contextlib.ExitStack() as stack:
        try:
            checkout.parent.mkdir(exist_ok=True)
            lock = stack.enter_context(_locked(checkout))
        except OSError as error:
            raise RunnerError(f"cannot lock {checkout}: {error.strerror}; run as root") from error
        yield lock is not None


@contextlib.contextmanager
def own_checkout(root: Path, commit: str) -> Iterator[tuple[Path, int]]:
    """Yields the checkout, and the descriptor of its lock. Removes those of other commits that no run uses."""
    checkout = path_of(commit)
    checkout.parent.mkdir(exist_ok=True)
    with _locked(checkout) as lock:
        if lock is None:
            raise RunnerError(f"another tools/test is running commit {commit[:12]}; wait for it, or stop it")
        if not checkout.exists():
            _clone(root, commit, checkout)
        elif (changes := git(checkout, "status", "--porcelain")) != "" or resolve(checkout, "HEAD") != commit:
            raise RunnerError(f"{checkout} is no longer commit {commit[:12]}; remove it and try again\n{changes or ''}")
        _remove_others(checkout)
        yield checkout, lock


@contextlib.contextmanager
def _locked(checkout: Path) -> Iterator[int | None]:
    with checkout.with_suffix(".lock").open("w") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            yield None
        else:
            yield file.fileno()


def _clone(root: Path, commit: str, checkout: Path) -> None:
    """The clone has the history, from which the upgrade tests build releases."""
    new = checkout.with_suffix(".new")
    shutil.rmtree(new, ignore_errors=True)
    mask = os.umask(0o022)  # Some tests run programs as other users.
    try:
        for command in (["clone", "--no-checkout", str(root), str(new)], ["-C", str(new), "checkout", commit]):
            done = subprocess.run(["git", *command], capture_output=True, text=True, errors="replace", check=False)
            if done.returncode != 0:
                advice = "run this in the checkout that has the commit, or name another one: --resume HEAD"
                raise RunnerError(f"cannot check out {commit[:12]} from {root}: {done.stderr.strip()}; {advice}")
    finally:
        os.umask(mask)
    new.rename(checkout)


def _remove_others(kept: Path) -> None:
    """Each holds gigabytes of builds. One in which someone has edited or committed stays."""
    for checkout in sorted(kept.parent.iterdir()):
        if checkout == kept or not (resolve(checkout, "HEAD") or "").startswith(checkout.name):
            continue
        with _locked(checkout) as lock:
            if lock is not None and not has_changes(checkout) and not Mounts().below(checkout):
                checkout.rename(checkout.with_suffix(f".{os.getpid()}.old"))
    for old in kept.parent.glob("*.old"):  # Also those whose removal was interrupted.
        shutil.rmtree(old, ignore_errors=True)
