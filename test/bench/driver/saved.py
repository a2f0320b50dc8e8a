"""The results file: what was measured in each run, and on which machine."""

import datetime
import json
import os
import platform
import shutil
import statistics
from collections.abc import Callable
from typing import Any, Required, TypedDict

import rows
from commands import ROOT, output, proc_field

PACKAGES = ("glusterfs-server", "moosefs-master", "ceph-mds")
# These variables change every trainfs mount, so results with different values must not be mixed.
VARIABLES = ("TRAINFS_MOUNT_OPTIONS",)
ROUND_TRIP = "round trip"  # Only the machine of a run with --site has this key.


class Row(TypedDict, total=False):
    """The result of one row in one run."""

    value: Required[float]
    unit: Required[str]
    epochs: list[float]  # the value of each epoch of a training row
    parts: dict[str, float]  # the share of each process in a CPU time
    # The other keys exist only if the client's requests were counted.
    counts: list[dict[str, int]]  # the output of probe.py for each epoch
    item: str  # "file", "sample" or "call"
    items: int  # in one epoch
    used_bytes: int  # what one epoch reads; data that several processes read counts once


def machine(directory: str) -> dict[str, str]:
    """Describes what the results depend on."""
    memory = int(proc_field("/proc/meminfo", "MemTotal").split()[0]) / (1 << 20)
    versions = [output("dpkg-query", "-W", "-f", "${Package} ${Version}", package) for package in PACKAGES]
    if shutil.which("juicefs"):
        versions.append(output("juicefs", "version"))
    return {
        "processor": f"{os.cpu_count()} \N{MULTIPLICATION SIGN} "
        + (proc_field("/proc/cpuinfo", "model name") or platform.machine()),
        "memory": f"{memory:.0f} GiB",
        "data on": output("findmnt", "-n", "-o", "FSTYPE", "-T", directory),
        "system": f"{platform.freedesktop_os_release()['PRETTY_NAME']}, Linux {platform.release()}",
        "trainfs": output("git", "-C", str(ROOT), "describe", "--always", "--dirty"),
        "others": ", ".join(filter(None, versions)),
        **{name: os.environ[name] for name in VARIABLES if os.environ.get(name)},
    }


class Results:
    def __init__(self, path: str | None, document: dict[str, Any]) -> None:
        """The results are not saved if `path` is None."""
        self.path, self.document = path, document

    @classmethod
    def read(cls, path: str) -> "Results":
        with open(path) as file:
            return cls(path, json.load(file))

    @classmethod
    def begin(cls, path: str | None, machine: dict[str, str], scale: float) -> "Results":
        """Continues the results in `path` if the file exists."""
        if path is None or not os.path.exists(path):
            return cls(path, {"machine": machine, "scale": scale, "date": str(datetime.date.today()), "turns": []})
        results = cls.read(path)
        if (results.document["machine"], results.document["scale"]) != (machine, scale):
            raise ValueError(
                f"{path} holds results for another machine, version or scale; choose another file with --results"
            )
        return results

    def add(self, system: str, measured: dict[str, Row]) -> None:
        self.document["turns"].append({"system": system, "rows": measured})
        if self.path is not None:
            with open(self.path + ".new", "w") as file:
                json.dump(self.document, file, indent=1)
            os.rename(self.path + ".new", self.path)

    def is_of_site(self) -> bool:
        return ROUND_TRIP in self.document["machine"]

    def systems(self) -> list[str]:
        return list(dict.fromkeys(turn["system"] for turn in self.document["turns"]))

    def units(self) -> dict[str, str]:
        """Returns the unit of each row that was measured, in the order of the rows."""
        units = {name: row["unit"] for turn in self.document["turns"] for name, row in turn["rows"].items()}
        return {name: units[name] for name in rows.ALL if name in units} | units

    def runs(self, system: str, row: str) -> list[Row]:
        turns = self.document["turns"]
        return [turn["rows"][row] for turn in turns if turn["system"] == system and row in turn["rows"]]

    def counted_runs(self, system: str, row: str) -> list[Row]:
        return [run for run in self.runs(system, row) if "counts" in run]

    def median(self, system: str, row: str, of: Callable[[Row], float] = lambda run: run["value"]) -> float | None:
        """Returns None if that system has no such row."""
        runs = self.runs(system, row)
        return statistics.median(map(of, runs)) if runs else None

    def count(self, system: str, row: str, name: str, per: str = "") -> list[float]:
        """Returns the median of a count for each epoch, optionally divided by "items" or "used_bytes"."""
        runs = self.counted_runs(system, row)
        divisors = [{"": 1, "items": run["items"], "used_bytes": run["used_bytes"]}[per] for run in runs]
        if not all(divisors):
            return []
        values = [
            [epoch[name] / divisor for epoch in run["counts"]] for run, divisor in zip(runs, divisors, strict=True)
        ]
        return [statistics.median(epoch) for epoch in zip(*values, strict=True)]
