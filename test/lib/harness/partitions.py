"""Network namespaces for the servers and the clients of a minicluster, with partitions between any two. Needs root."""

import json
from pathlib import Path

from networks import Networks

NOBODY = "02:00:00:00:00:01"  # an Ethernet address that no interface has


class Partitions(Networks):
    """client0 has its own namespace. client1 shares that of ost0, so it makes short-circuit reads there."""

    def __init__(self, cluster, mdss, osts, mounts, options, do):
        super().__init__(cluster, mdss, 1, osts, do)
        self.hosts = {name: node["host"] for name, node in self.nodes.items()} | {"client0": f"{self.net}.2"}
        self.connect("client0", self.hosts["client0"])
        clients = {
            name: {
                "kind": "client",
                "mount": mount,
                "options": ",".join(filter(None, [location, options])),
                "run_by": ["nsenter", f"--net=/run/netns/{self.space(space)}"],
            }
            for name, mount, space, location in (
                ("client0", mounts[0], "client0", ""),
                ("client1", mounts[1], "ost0", "node=node0,rack=rack0"),
            )
        }
        Path(cluster, "minicluster.json").write_text(json.dumps({"nodes": self.nodes | clients}))

    def drop(self, sender, receiver):
        """Packets in this direction vanish. Unlike with a blackhole route, the sender gets no error."""
        self.neighbour("replace", sender, receiver, "lladdr", NOBODY, "nud", "permanent")

    def deliver(self, sender, receiver):
        self.neighbour("delete", sender, receiver)

    def neighbour(self, verb, sender, receiver, *more):
        self.ip("-n", self.space(sender), "neighbour", verb, self.hosts[receiver], "dev", "eth0", *more)

    def remove(self):
        self.ip("netns", "delete", self.space("client0"))
        super().remove()
