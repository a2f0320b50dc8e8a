"""Two network namespaces, for the servers and for the client, and a link with a round-trip time between them."""

import contextlib
import os
import subprocess
import time
from pathlib import Path
from typing import TextIO

from commands import BENCH, BenchError, run

SERVERS_ADDRESS = "192.0.2.1"  # as in test/bench/peers
NODE_ADDRESS = "192.0.2.2"
MTU = 65000
START_SECONDS = 30


class Link:
    def __init__(self, rtt_ms: float) -> None:
        self.rtt_ms = rtt_ms
        self.servers, self.node = (f"trainfs-bench-{os.getpid()}-{side}" for side in ("servers", "node"))
        # These prefixes run a command on one side. Unlike `ip netns exec`, they leave its mounts visible.
        self.on_servers, self.on_node = (
            ["nsenter", f"--net=/var/run/netns/{name}"] for name in (self.servers, self.node)
        )
        self.undo = contextlib.ExitStack()

    def up(self, directory: Path, log: TextIO, carries_loopback: bool) -> None:
        """With `carries_loopback`, the node reaches the servers at 127.0.0.1, where a minicluster listens."""

        def ip(namespace: str, words: str) -> None:
            run(["ip", "-n", namespace, *words.split()], log)

        for name in (self.servers, self.node):
            run(["ip", "netns", "add", name], log)
            self.undo.callback(run, ["ip", "netns", "delete", name], log)
            ip(name, "link set lo up")
        self.start_delay(directory, log)
        ip(self.servers, f"link set site1 netns {self.node}")
        ip(self.servers, f"addr add {SERVERS_ADDRESS}/32 dev lo")
        ip(self.servers, f"link set site0 mtu {MTU} up")
        ip(self.servers, f"route add {NODE_ADDRESS} dev site0")
        ip(self.node, f"addr add {NODE_ADDRESS} peer {SERVERS_ADDRESS} dev site1")
        ip(self.node, f"link set site1 mtu {MTU} up")
        if carries_loopback:
            run([*self.on_servers, "sysctl", "-qw", "net.ipv4.conf.site0.route_localnet=1"], log)
            run([*self.on_node, "sysctl", "-qw", "net.ipv4.conf.site1.route_localnet=1"], log)
            ip(self.node, "addr flush dev lo")
            ip(self.node, f"route add 127.0.0.1 dev site1 src {NODE_ADDRESS}")

    def start_delay(self, directory: Path, log: TextIO) -> None:
        program = str(directory / "delay_link")
        run(["clang++-19", "-std=c++20", "-O2", str(BENCH / "delay_link.cc"), "-o", program], log)
        command = [*self.on_servers, "nice", "-n", "-15", program, str(round(self.rtt_ms * 500)), "site0", "site1"]
        # It must outlive Ctrl-C, because the client needs the link to unmount.
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log, process_group=0)
        self.undo.callback(process.wait)
        self.undo.callback(process.kill)
        deadline = time.monotonic() + START_SECONDS
        while "site1:" not in Path(f"/proc/{process.pid}/net/dev").read_text():
            time.sleep(0.02)
            if process.poll() is not None or time.monotonic() > deadline:
                raise BenchError("cannot create the delayed link, which needs /dev/net/tun")

    def down(self) -> None:
        self.undo.close()
