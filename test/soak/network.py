"""A network namespace for each server, with partitions between any two nodes."""

import contextlib
import tempfile
import threading
from collections import Counter
from collections.abc import Iterator

from networks import PORT, Networks

from .base import execute

CLIENTS = "clients"  # The node at the bridge, which runs the mounts, the manager and tfs.
UNUSED_ADDRESS = "02:00:00:00:00:01"


class Network(Networks):
    def __init__(self, directory, mdss, osts):
        super().__init__(directory, mdss, 1, osts, execute)
        self.hosts = {name: node["host"] for name, node in self.nodes.items()} | {CLIENTS: f"{self.net}.1"}
        self.drops, self.lock = Counter(), threading.Lock()

    @contextlib.contextmanager
    def dropping(self, links):
        """Packets vanish on each link (sender, receiver). Unlike with a blackhole route, the sender gets no error."""
        with self.lock:
            self.drops.update(links)
            for link in links:
                self._neighbour("replace", *link, "lladdr", UNUSED_ADDRESS, "nud", "permanent")
        yield
        with self.lock:
            self.drops.subtract(links)
            for link in links:
                if not self.drops[link]:
                    self._neighbour("delete", *link)

    @contextlib.contextmanager
    def without_mdt(self, index: int) -> Iterator[None]:
        """No packet reaches or leaves any replica of that MDT. The MDSs go on serving the others."""
        self._mdt_rules("add", index)
        yield
        self._mdt_rules("delete", index)

    def _mdt_rules(self, verb: str, index: int) -> None:
        hosts = [node["host"] for node in self.nodes.values() if node["kind"] == "mds"]
        ends = [end for host in hosts for end in (f"to {host} dport", f"from {host} sport")]
        with tempfile.NamedTemporaryFile("w") as batch:
            batch.writelines(f"rule {verb} ipproto tcp {end} {PORT + index} unreachable\n" for end in ends)
            batch.flush()
            for prefix in ([], *(node["run_by"] for node in self.nodes.values())):
                execute(*prefix, "ip", "-batch", batch.name)

    def _neighbour(self, verb, sender, receiver, *more):
        prefix, device = ([], self.bridge) if sender == CLIENTS else (self.nodes[sender]["run_by"], "eth0")
        execute(*prefix, "ip", "neighbour", verb, self.hosts[receiver], "dev", device, *more)
