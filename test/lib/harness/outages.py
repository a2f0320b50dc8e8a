"""Runs ost_outages.py beside a long test, and judges how the operations on healthy files fared."""

import os
import subprocess
import sys
from pathlib import Path

from clusters import ROOT, Broken

SLOW_SECONDS = 2
# While the lease of an OST that has just gone down runs out.
SLOW_AFTER_FAULT_SECONDS = 15


class Outages:
    def __init__(self, cluster, ost, seconds, seed):
        """Create it before any file is open on the mounts."""
        self.cluster, self.slow, self.slowest = cluster, [], 0.0
        tfs = f"{os.environ['TRAINFS_BUILD']}/tools/tfs/tfs"
        command = [sys.executable, f"{ROOT}/test/lib/workloads/ost_outages.py", cluster.dir, tfs, ost, seconds, seed]
        self.process = subprocess.Popen(
            [*map(str, command), *cluster.mounts], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, cwd="/"
        )

    def note(self, begun, seconds, step):
        self.slowest = max(self.slowest, seconds)
        if seconds > SLOW_SECONDS:
            self.slow.append((begun, seconds, step))

    def stop(self, judges_time):
        """Returns a summary."""
        faults = [float(line) for line in self.process.communicate()[0].split()]
        if self.process.returncode != 0:
            raise Broken("a call on the OST that was down has failed")
        for log in Path(self.cluster.dir, "log").glob("md*.log"):
            if "is evicted" in log.read_text():
                raise Broken(f"a client was evicted; see {log}")
        for begun, seconds, step in self.slow if judges_time else []:
            after_fault = any(-seconds <= begun - fault <= SLOW_AFTER_FAULT_SECONDS for fault in faults)
            if not after_fault or seconds > SLOW_AFTER_FAULT_SECONDS:
                raise Broken(f"{step} on a healthy file took {seconds:.1f} s")
        return f"{len(faults)} outages, slowest step {self.slowest:.2f} s"
