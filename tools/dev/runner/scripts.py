"""Runs one script of test/cluster, test/clients or test/packages, and cleans up after it."""

import contextlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Sequence
from pathlib import Path

import guest

from . import ROOT, sanitized
from .mounts import WORK_PREFIX, Mounts, own_mounts
from .priority import cpu_priority
from .processes import Interrupted, Processes
from .results import Result, script_result
from .selection import Test

DOWN_SECONDS = 300  # For a cluster that a script has left up.


def run_script(test: Test, plain_build: Path, processes: Processes, timeout_seconds: int) -> Result:
    """Each script gets a directory of its own, which stays after a failure."""
    work = Path(tempfile.mkdtemp(prefix=WORK_PREFIX))
    script = ROOT / "test" / test.script
    command, seconds = ["bash", str(script)], max(timeout_seconds, test.limit_seconds)
    if test.kernel:
        command, seconds = guest.prepare(test.kernel, ROOT, script, work), timeout_seconds * guest.TIME_FACTOR
    elif test.sanitizer:
        command = [*sanitized.prepare(test, ROOT, plain_build, work), *command]
        seconds = timeout_seconds * sanitized.TIME_FACTOR
    elif test.variant:
        command = ["env", f"TRAINFS_S3={test.variant}", *command]
    try:
        with contextlib.ExitStack() as stack:
            prefix = stack.enter_context(cpu_priority(work.name)) if test.has_priority else []
            status, output, cpu_seconds = _run_in(work, [*prefix, *command], test.form, processes, seconds)
    except Interrupted:
        _remove(work)
        raise
    if test.kernel:
        status, output = guest.outcome(work, output)
    elif test.sanitizer:
        status, output = sanitized.outcome(work, status, output)
    result = script_result(status, output)
    result.cpu_seconds = cpu_seconds
    if result.failed:
        if test.has_priority and not prefix:
            result.output += "\nit needs an idle machine, because no cgroup could give it priority"
        result.output += f"\nits files and logs are in {work}"
    else:
        _remove(work)
    return result


def _run_in(
    work: Path, command: Sequence[str], form: str, processes: Processes, seconds: int
) -> tuple[int | None, str, float]:
    """Returns the exit status, the output and the CPU seconds."""
    variables = {"WORK": str(work), "ROOT": str(ROOT), "TRAINFS_FORM": form}
    with (work / "output").open("w+", errors="replace") as output, own_mounts(work) as mounts:
        if mounts != Mounts():
            variables["TRAINFS_OWN_MOUNTS"] = "1"  # own_mounts.sh would hide the script's cluster from _take_down().
        try:
            ending = processes.run([*mounts.enter(work), *command], work, seconds, output, output, variables)
        finally:
            is_down = _take_down(work / "cluster", mounts)
        output.seek(0)
        status, text = ending.status, output.read()
    if status is None:
        text += f"\ntimed out after {seconds} s"
    if not is_down:
        status, text = None, text + f"\nits cluster did not shut down within {DOWN_SECONDS} s"
    return status, text, ending.cpu_seconds


def _take_down(cluster: Path, mounts: Mounts) -> bool:
    """Returns whether the cluster that a script has left up, if any, is down now."""
    if not os.path.exists(f"/proc/{mounts.process}/root{cluster}"):
        return True
    command = [*mounts.enter(), str(ROOT / "tools/minicluster"), "down", str(cluster)]
    try:
        subprocess.run(command, capture_output=True, timeout=DOWN_SECONDS, check=False)
    except subprocess.TimeoutExpired:
        return False
    return True


def _remove(work: Path) -> None:
    if not Mounts().below(work):
        shutil.rmtree(work, ignore_errors=True)
