"""Runs one script of test/cluster, test/clients or test/packages for run_tests.py, and cleans up after it."""
import contextlib
import os
import re
import shutil
import signal
import subprocess
import tempfile
from pathlib import Path

import guest
import sanitized
from results import Result, script_result

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.realpath(__file__))))
STOP_SECONDS = 30   # for a script that was told to end
DOWN_SECONDS = 300  # for a cluster that a script left up


class ScriptRunner:
    """Runs scripts, each in a directory of its own and for `timeout` seconds at most. From several threads."""

    def __init__(self, timeout):
        self.timeout = timeout
        self.running = set()
        self.interrupted = False

    def interrupt(self):
        self.interrupted = True
        for process in list(self.running):
            end_group(process)

    def run(self, test):
        if self.interrupted:
            return Result(skips=["interrupted"])
        work = tempfile.mkdtemp(prefix="trainfs-test-", dir="/var/tmp")
        script = Path(ROOT, "test", test.script)
        if test.kernel:
            emulator = guest.prepare(test.kernel, Path(ROOT), script, Path(work))
            _, console = self.run_in(work, emulator, self.timeout * guest.TIME_FACTOR)
            result = script_result(*guest.outcome(Path(work), console))
        elif test.sanitizer:
            command = [*sanitized.prepare(test, Path(ROOT), Path(work)), "bash", script]
            ended = self.run_in(work, command, self.timeout * sanitized.TIME_FACTOR)
            result = script_result(*sanitized.outcome(Path(work), *ended))
        else:
            result = script_result(*self.run_in(work, ["bash", script], max(self.timeout, test.limit_seconds)))
        if result.failed:
            result.output += f"\nits files and logs are in {work}"
        else:
            shutil.rmtree(work, ignore_errors=True)
        return result

    def run_in(self, work, command, timeout):
        """(exit status or None, output)"""
        with open(os.path.join(work, "output"), "w+", errors="replace") as output:
            process = subprocess.Popen(command, cwd=work, stdin=subprocess.DEVNULL, stdout=output,
                                       stderr=subprocess.STDOUT, start_new_session=True,
                                       env={**os.environ, "WORK": work, "ROOT": ROOT})
            self.running.add(process)
            try:
                code = process.wait(timeout)
            except subprocess.TimeoutExpired:
                code = None
            end_group(process)
            self.running.discard(process)
            down = take_down(os.path.join(work, "cluster"))
            unmount_below(work)
            output.seek(0)
            text = output.read()
        if code is None:
            text += f"\ntimed out after {timeout} s"
        if not down:
            code, text = None, text + f"\nits cluster did not shut down within {DOWN_SECONDS} s"
        return code, text


def end_group(process):
    """Ends a script that still runs, with what it started."""
    for sig in (signal.SIGTERM, signal.SIGKILL):
        if process.poll() is not None:
            return
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, sig)
        with contextlib.suppress(subprocess.TimeoutExpired):
            process.wait(STOP_SECONDS)


def take_down(cluster):
    """Whether the cluster that a script left up, if any, is down now."""
    if not os.path.exists(cluster):
        return True
    try:
        subprocess.run([os.path.join(ROOT, "tools/minicluster"), "down", cluster], capture_output=True,
                       timeout=DOWN_SECONDS)
    except subprocess.TimeoutExpired:
        return False
    return True


def unmount_below(directory):
    """Detaches what a killed test left mounted. That also frees the loop devices of its XFS file systems."""
    with open("/proc/self/mountinfo", errors="surrogateescape") as mounts:
        points = [re.sub(r"\\([0-7]{3})", lambda escape: chr(int(escape[1], 8)), line.split()[4]) for line in mounts]
    for point in reversed(points):
        if point.startswith(os.path.realpath(directory) + "/"):
            with contextlib.suppress(subprocess.TimeoutExpired):
                subprocess.run(["umount", "--lazy", "--no-canonicalize", point], capture_output=True, timeout=STOP_SECONDS)
