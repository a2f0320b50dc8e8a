"""A minicluster whose servers have a network each, which can be cut: namespaces behind a bridge. Needs root.

Clients, and who runs this, are at the bridge itself.
"""
import json
import os
import random

PORT = 7000
HALVES = ("0/25", "128/25")  # of all addresses: their routes come before that of the whole
WAYS = ("both", "in", "out")


class Networks:
    def __init__(self, cluster, mdss, mdts, osts, do):
        """Plans the cluster in that directory, for `minicluster up` to start. `do` runs a command."""
        self.do = do
        number = random.randrange(1 << 14)
        self.net, self.bridge = f"10.{192 + (number >> 8)}.{number & 255}", f"tfs{number}"
        self.nodes = {f"{kind}{index}": {"kind": kind, "host": f"{self.net}.{first + index}", "port": PORT}
                      for kind, first, indices in (("mds", 10, range(mdss)), ("mdt", 50, range(1, mdts)),
                                                   ("ost", 100, range(osts)))
                      for index in indices}
        self.ip("link", "add", self.bridge, "type", "bridge")
        self.ip("address", "add", f"{self.net}.1/24", "dev", self.bridge)
        self.ip("link", "set", self.bridge, "up")
        for name, node in self.nodes.items():
            self.connect(name, node["host"])
            node["run_by"] = ["nsenter", f"--net=/run/netns/{self.space(name)}"]
            if node["kind"] != "mds":
                node |= {"index": int(name[3:]), "workers": 1}
        os.makedirs(cluster)
        with open(f"{cluster}/minicluster.json", "x") as file:
            json.dump({"nodes": self.nodes}, file)

    def ip(self, *arguments):
        self.do("ip", *arguments)

    def space(self, name):
        return f"{self.bridge}-{name}"

    def link(self, name):
        return f"{self.bridge}{name}"

    def connect(self, name, host):
        space, link = self.space(name), self.link(name)
        self.ip("netns", "add", space)
        self.ip("link", "add", link, "type", "veth", "peer", "name", "eth0", "netns", space)
        self.ip("link", "set", link, "master", self.bridge, "up")
        self.ip("-n", space, "address", "add", f"{host}/24", "dev", "eth0")
        for device in "lo", "eth0":
            self.ip("-n", space, "link", "set", device, "up")

    def cut(self, name, way):
        """`way`, of WAYS: out: the server hears, and nobody hears it; in: the other way round."""
        self.change(name, way, "down", "add")

    def mend(self, name, way):
        self.change(name, way, "up", "delete")

    def change(self, name, way, link, route):
        if way == "both":
            self.ip("link", "set", self.link(name), link)
        elif way == "out":
            for half in HALVES:
                self.ip("-n", self.space(name), "route", route, "blackhole", f"{self.net}.{half}")
        else:
            for place in [], *(["-n", self.space(other)] for other in self.nodes if other != name):
                self.ip(*place, "route", route, "blackhole", self.nodes[name]["host"])

    def remove(self):
        """When nothing runs in them any more."""
        for name in self.nodes:
            self.ip("netns", "delete", self.space(name))
        self.ip("link", "delete", self.bridge)
