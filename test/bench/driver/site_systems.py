"""The systems as sites run them: three copies, a network between the client and the servers, and cold disks."""

import contextlib
import re
import shlex
import subprocess
import time
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import TextIO

from commands import MINICLUSTER, BenchError, output, program, run
from link import Link
from rows import AT_SITE, DISTANCE, EVERYDAY, SNAPSHOT_EPOCH, TRAINING
from systems import Local, Replicated, trash_options, write_behind_options

DROP_CACHES = "sync && echo 1 >/proc/sys/vm/drop_caches"
SITE_SHAPE = ("--mds", "3", "--osts", "3", "--racks", "3", "--auth", "--manager", "--default-layout", "progressive")
SETTLE_SECONDS = 1  # for a new client to connect to all servers


@dataclass(frozen=True)
class Site:
    rtt_ms: float
    drops_caches: bool


class SitePeer(Replicated):
    """It starts and mounts on the servers' side of the link. Each remount is on the other side."""

    rows: tuple[str, ...] = AT_SITE
    listens_on_loopback = False

    def __init__(self, name: str, directory: Path, site: Site, copies: int = 3) -> None:
        super().__init__(name, directory, copies)
        self.site, self.link = site, Link(site.rtt_ms)
        self.environment["IN_PEER_NET"] = "1"  # The script of a peer then stays in its caller's namespace.

    def local_command(self, verb: str) -> list[str]:
        return super().command(verb)

    def command(self, verb: str) -> list[str]:
        return [*(self.link.on_node if verb == "remount" else self.link.on_servers), *self.local_command(verb)]

    def up(self, log: TextIO) -> None:
        self.directory.mkdir(parents=True)
        self.link.up(self.directory, log, self.listens_on_loopback)
        super().up(log)
        self.remount(log)

    def down(self, log: TextIO) -> None:
        try:
            super().down(log)
        finally:
            self.link.down()

    def remount_command(self) -> str:
        steps = [DROP_CACHES] if self.site.drops_caches else []
        steps += [str(super().remount_command()), f"sleep {SETTLE_SECONDS}", f"mountpoint -q {shlex.quote(self.mount)}"]
        return " && ".join(steps)


class SiteJuicefs(SitePeer):
    """Its Redis and its MinIO keep one copy. Like the other clients, it has no cache on the node's disk."""

    def __init__(self, name: str, directory: Path, site: Site) -> None:
        super().__init__(name, directory, site, copies=1)
        self.environment["PEER_CACHE_MIB"] = "0"


class SiteTrainfs(SitePeer):
    listens_on_loopback = True

    def __init__(
        self, name: str, directory: Path, site: Site, write_behind: bool = True, options: str = "", build: str = ""
    ) -> None:
        """`build` has the programs, if they are not those of this checkout."""
        super().__init__(name, directory, site)
        self.build = build
        self.shape = [*SITE_SHAPE, *trash_options(build), *(write_behind_options(build) if write_behind else [])]
        self.options = ",".join(filter(None, ["nolocal_reads", options]))
        if build:
            self.environment["TRAINFS_BUILD"] = build
        if re.search(r"\n  (\[no\])?snapshot\b", output(program("trainfs-client", build), "--list-options")):
            self.rows = (*AT_SITE, SNAPSHOT_EPOCH)

    def local_command(self, verb: str) -> list[str]:
        arguments = {"up": [*self.shape, "--mount", self.mount, "-o", self.options], "remount": [self.mount]}
        return [MINICLUSTER, verb, self.state, *arguments.get(verb, [])]

    def request_copies(self, log: TextIO) -> None:
        """Three copies are the default, once all OSTs have registered."""
        self.tfs(log, "health", "--wait", "60", self.mount)

    def tfs(self, log: TextIO, *words: str) -> None:
        command = [*self.link.on_servers, program("tfs", self.build), *words]
        run(command, log, TRAINFS_KEY=f"{self.state}/keys/admin.key")

    @contextlib.contextmanager
    def frozen(self, folder: Path, log: TextIO) -> Iterator[Path]:
        """Mounts a snapshot of the folder on the node."""
        self.tfs(log, "snapshot", "create", str(folder), "frozen")
        file_system = output("findmnt", "-n", "-o", "SOURCE", self.mount)
        source, path = f"{file_system}/{folder.relative_to(self.mount)}/.snapshots/frozen", self.directory / "snapshot"
        path.mkdir()
        options = f"snapshot,key={self.state}/keys/client.key,{self.options}"
        command = [*self.link.on_node, program("trainfs-client", self.build), "-f", "-o", options, source, str(path)]
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0) as client:
            try:
                while not path.is_mount():
                    if client.poll() is not None:
                        raise BenchError("cannot mount the snapshot")
                    time.sleep(0.02)
                yield path
            finally:
                client.terminate()  # It unmounts.


class DistantTrainfs(SiteTrainfs):
    def __init__(self, name: str, directory: Path, site: Site) -> None:
        super().__init__(name, directory, site)
        self.rows = DISTANCE


class SiteLocal(Local):
    rows = (*EVERYDAY, *TRAINING, SNAPSHOT_EPOCH)

    def __init__(self, name: str, directory: Path, site: Site) -> None:
        super().__init__(name, directory)
        self.site = site

    def remount_command(self) -> str | None:
        return DROP_CACHES if self.site.drops_caches else None
