"""The system of `bench --cpu`: the cluster that sites run, without a delayed link, and a CPU clock for each node."""

import contextlib
import json
import os
import runpy
import time
from collections.abc import Callable
from pathlib import Path
from typing import TextIO

from commands import MINICLUSTER, ROOT, BenchError, output, program, run
from rows import CHECKPOINTS, CPU
from site_systems import SITE_SHAPE
from systems import Replicated, cpu_clock, trash_options, write_behind_options

temporary_group = runpy.run_path(str(ROOT / "tools/dev/runner/cgroups.py"))["temporary_group"]

Clock = Callable[[], float]  # CPU seconds


class TimedCluster(Replicated):
    def __init__(self, name: str, directory: Path, build: str = "") -> None:
        """`build` has the programs, if they are not those of this checkout."""
        super().__init__(name, directory)
        self.build, self.groups = build, contextlib.ExitStack()
        self.rows = tuple(row for row in CPU if not (build and row in CHECKPOINTS))  # Their baseline is PyTorch.
        if build:
            self.environment["TRAINFS_BUILD"] = build

    def command(self, verb: str) -> list[str]:
        shape = [*SITE_SHAPE, *trash_options(self.build), *write_behind_options(self.build)]
        up = [*shape, "--mount", self.mount, "-o", "nolocal_reads"]
        return [MINICLUSTER, verb, self.state, *{"up": up, "remount": [self.mount]}.get(verb, [])]

    def tfs(self, *words: str) -> list[str]:
        return [program("tfs", self.build), f"--key={self.state}/keys/admin.key", *words]

    def request_copies(self, log: TextIO) -> None:
        """Three copies are the default, once all OSTs have registered."""
        run(self.tfs("health", "--wait", "60", self.mount), log)

    def down(self, log: TextIO) -> None:
        with self.groups:
            super().down(log)

    def memory_limit(self, limit_bytes: int) -> list[str]:
        """Returns a prefix for commands that share this much memory, with their page cache."""
        settings = dict.fromkeys(("memory.limit_in_bytes", "memory.max"), limit_bytes)
        prefix = self.groups.enter_context(temporary_group("memory", f"trainfs-bench-{os.getpid()}", settings))
        if not prefix:
            raise BenchError("cannot create a memory cgroup; leave out the dataset rows with --rows")
        return list(prefix)

    def add_mount(self, name: str, log: TextIO, options: str = "", prefix: list[str] | None = None) -> Path:
        """Starts another client, which ends with the cluster."""
        path = self.directory / name
        options = ",".join(filter(None, ["nolocal_reads", options]))
        run([*(prefix or []), MINICLUSTER, "mount", self.state, str(path), "-o", options], log, **self.environment)
        return path

    def restart_client(self, mount: Path, log: TextIO, prefix: list[str]) -> None:
        run([*prefix, MINICLUSTER, "remount", self.state, str(mount)], log, **self.environment)

    def shared_read_bytes(self, mount: Path) -> int | None:
        """Returns None if the client has no shared buffers."""
        if not (stats := output(*self.tfs("stats", "--json", str(mount)))):
            raise BenchError("cannot read the client's statistics")
        counters = json.loads(stats).get("shared_buffers")
        return int(counters["read_bytes"]) if counters else None

    def leader(self) -> str:
        """Returns its address."""
        for replica in json.loads(output(*self.tfs("mds", "status", "--json", self.mount)) or "[]"):
            if replica["role"] == "leader":
                return str(replica["address"])
        raise BenchError("no MDS leads")

    def clock(self, is_counted: Callable[[dict[str, str]], bool]) -> Clock:
        """Adds up some nodes of `minicluster status --json`."""
        nodes = filter(is_counted, json.loads(output(MINICLUSTER, "status", "--json", self.state) or "[]"))
        if not (clocks := [cpu_clock(node["pid"]) for node in nodes]):
            raise BenchError("not all of its nodes run")
        return lambda: sum(map(time.clock_gettime, clocks))

    def client_clock(self, mount: Path) -> Clock:
        return self.clock(lambda node: node.get("mount") == str(mount))

    def oss_clock(self) -> Clock:
        return self.clock(lambda node: node["name"].startswith("ost"))

    def mds_clock(self, address: str) -> Clock:
        return self.clock(lambda node: node.get("address") == address)
