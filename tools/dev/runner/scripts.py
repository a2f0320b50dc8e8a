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
DISK_TYPES = ("ext4", "xfs")  # A script may mount one of these for a cluster.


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
    marker = work / "timed-out"
    variables = {"WORK": str(work), "ROOT": str(ROOT), "TRAINFS_FORM": form, "TRAINFS_TIMEOUT_MARKER": str(marker)}
    with (work / "output").open("w+", errors="replace") as output, own_mounts(work) as mounts:
        if mounts != Mounts():
            variables["TRAINFS_OWN_MOUNTS"] = "1"  # own_mounts.sh would hide the script's cluster from _take_down().
        try:
            ending = processes.run([*mounts.enter(work), *command], work, seconds, output, output, variables, marker)
        finally:
            clusters = _find_clusters(work, mounts)
            still_up = [cluster for cluster in clusters if not _take_down(cluster, work, mounts)]
        if ending.status != 0 or still_up:
            for cluster in clusters:
                _keep_logs(cluster, mounts)
        output.seek(0)
        status, text = ending.status, output.read()
    if status is None:
        text += f"\ntimed out after {seconds} s"
    for cluster in still_up:
        status, text = None, text + f"\nits cluster {cluster} did not shut down within {DOWN_SECONDS} s"
    return status, text, ending.cpu_seconds


def _find_clusters(work: Path, mounts: Mounts) -> list[Path]:
    """At any depth. The search enters no mount but a tmpfs: others can hang, or lead out of `work`."""
    work, types = work.resolve(), mounts.types()
    found, pending = {work / "cluster"}, [work]
    while pending:
        directory = pending.pop()
        with contextlib.suppress(OSError), os.scandir(mounts.path(directory)) as entries:
            for entry in entries:
                path = f"{directory}/{entry.name}"
                if entry.name == "minicluster.json":
                    found.add(directory)
                elif types.get(path, "tmpfs") == "tmpfs":
                    if entry.is_dir(follow_symlinks=False):
                        pending.append(Path(path))
                elif types[path] in DISK_TYPES and os.path.exists(f"{entry.path}/minicluster.json"):
                    found.add(Path(path))
    return sorted(cluster for cluster in found if os.path.exists(mounts.path(cluster)))


def _keep_logs(cluster: Path, mounts: Mounts) -> None:
    """A script that was killed leaves them on a tmpfs. The runner's namespace has the disk at the same path."""
    source, target = mounts.path(cluster / "log"), cluster / "log"
    with contextlib.suppress(OSError):
        if not target.exists():
            shutil.copytree(source, target, symlinks=True)


def _take_down(cluster: Path, work: Path, mounts: Mounts) -> bool:
    """Returns whether the cluster is down now."""
    # `down` removes run/. For the usual cluster it is called anyway, because it also ends stray processes.
    if cluster != work.resolve() / "cluster" and not os.path.exists(mounts.path(cluster / "run")):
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
