"""The cluster of one run: MDTs on three MDSs, OSTs in three racks, keys, a manager and the mounts. Thread-safe."""

import contextlib
import json
import os
import re
import signal
import struct
import sys
from pathlib import Path

import disk_damage
import stepped_clocks

from . import ROOT, machine
from .base import TIME_FACTOR, TIMEOUT_SECONDS, CommandFailed, Failure, execute, wait_until_none
from .disks import Disk
from .network import Network

RACKS = 3
PORTS_PER_SERVER = 2  # one for each MDT or data worker
OST_LEASE_SECONDS = 5 * TIME_FACTOR
MANAGER = "manager0"
CRASH = re.compile(rb"(?:ERROR|WARNING|FATAL): \w+Sanitizer|: runtime error: |the client .* was ended by SIG(?!KILL)")
CRASH_BYTES_SHOWN = 4000


def object_prefix(path):
    """How the names of that file's object files begin."""
    generation = int(re.match(rb"generation=(\d+)", os.getxattr(path, "trainfs.layout"))[1])
    return f"{path.stat().st_ino:016x}{generation:08x}"


def fragment_number(object_file):
    """None for a replica."""
    part = int(object_file.name[-6:-4], 16)
    return part - 1 if part else None


class Cluster:
    def __init__(self, directory, logs, plan):
        self.dir, self.logs, self.plan = directory / "cluster", logs, plan
        self.mdss = [f"mds{index}" for index in range(plan.mdss)]
        self.osts = [f"ost{index}" for index in range(plan.osts)]
        self.servers = self.mdss + self.osts
        self.network, self.source = None, None
        self.disks = {}  # by server: a list with the disk of each target
        self.running = set()  # the nodes that must not exit
        self.log_offsets = {}
        self.leftovers = set()  # See note_leftovers().

    def create(self):
        nodes = self._plan_servers()
        self.source = ",".join(f"{nodes[name]['host']}:{nodes[name]['port']}" for name in self.mdss) + ":/trainfs"
        (self.dir / "log").symlink_to(self.logs)
        (self.dir / "minicluster.json").write_text(json.dumps({"nodes": {}}))
        self._add(nodes | {MANAGER: {"kind": "manager"}})
        if self.plan.needs("disks"):
            for name in self.servers:
                self.disks[name] = [Disk(path, self.dir / f"disk-{path.name}") for path in self.targets(name)]
        os.environ.update(TRAINFS_KEY=str(self.key("admin")), TRAINFS_KEY_DIR=str(self.dir / "no-keys"))
        trash = "--trash", self.plan.trash, "--trash-min-age", 0
        self.minicluster("up", "--auth", "--queued-renames", *trash, "--racks", RACKS, "--ost-term", OST_LEASE_SECONDS)
        self.running |= {*self.servers, MANAGER}

    def _plan_servers(self):
        if self.plan.needs("network"):
            self.network = Network(self.dir, len(self.mdss), len(self.osts))
            nodes = self.network.nodes
        else:
            self.dir.mkdir()
            ports = {name: 7200 + PORTS_PER_SERVER * number for number, name in enumerate(self.servers)}
            nodes = {name: {"kind": name[:3], "host": "127.0.0.1", "port": port} for name, port in ports.items()}
        for name in self.mdss:
            nodes[name]["mdts"] = self.plan.mdts
        for index, name in enumerate(self.osts):
            nodes[name] |= {"index": index, "workers": 1 + index % 2}
        return nodes

    def _add(self, nodes):
        """Adds to the plan of minicluster, whose command line has no options for namespaces and clocks."""
        path = self.dir / "minicluster.json"
        stored = json.loads(path.read_text())
        for name, node in nodes.items():
            prefix = list(node.get("run_by", []))
            if self.plan.needs("clocks"):
                self.set_clock(name, 0)
                library = machine.plain_library(stepped_clocks.LIBRARY)
                prefix += ["env", f"LD_PRELOAD={library}", f"TRAINFS_STEPPED_CLOCK={self.dir}/clock-{name}"]
            stored["nodes"][name] = node | {"run_by": prefix}
        path.write_text(json.dumps(stored))

    def mount(self, mounts):
        self._add({mount.name: mount.node() for mount in mounts})
        self.start(*(mount.name for mount in mounts))

    def targets(self, name):
        further = range(1, self.plan.mdts) if name in self.mdss else ()
        return [self.dir / name, *(self.dir / f"{name}.mdt{index}" for index in further)]

    def objects(self, ost="ost*", name="*"):
        return sorted(set(self.dir.glob(f"{ost}/objects/*/*/{name}")) - self.leftovers)

    def note_leftovers(self, ost, old_objects):
        """An OST that has lost its marks keeps the fragments that were rebuilt elsewhere. Nothing reads or repairs
        them, and fsck removes them after their files."""
        elsewhere = {path.name for path in self.objects() if path.parents[3].name != ost}
        fragments = [path for path in old_objects if fragment_number(path) is not None]
        self.leftovers |= {path for path in fragments if path.name in elsewhere and path.exists()}

    def key(self, name):
        return self.dir / "keys" / f"{name}.key"

    def minicluster(self, verb, *more):
        return execute(sys.executable, ROOT / "tools/minicluster", verb, self.dir, *more)

    def tfs(self, *arguments, **options):
        """Runs a command that needs no mount."""
        return execute("tfs", *arguments, self.source, **options)

    def query(self, *arguments, **options):
        return json.loads(self.tfs(*arguments, "--json", **options))

    def insist(self, *arguments, **options):
        """Repeats a command until the cluster is able to carry it out. Returns its output."""
        outputs = []

        def problem():
            try:
                outputs.append(self.tfs(*arguments, **options))
            except CommandFailed as failure:
                return str(failure)

        wait_until_none(problem)
        return outputs[0]

    def await_health(self):
        self.tfs("health", "--wait", TIMEOUT_SECONDS)

    def leaders(self, mdt: int) -> list[str]:
        """`tfs mds status` shows only the MDT whose servers it is given."""
        nodes = json.loads((self.dir / "minicluster.json").read_text())["nodes"]
        names = {f"{nodes[name]['host']}:{nodes[name]['port'] + mdt}": name for name in self.mdss}
        replicas = json.loads(execute("tfs", "mds", "status", "--json", f"{','.join(names)}:/trainfs"))
        return [names[each["address"]] for each in replicas if each["role"] == "leader"]

    def pid(self, name):
        """For a mount, this is the client and not its supervisor."""
        return int(self.minicluster("pid", name)) if name.endswith("-mount") else self._started_pid(name)

    def _started_pid(self, name):
        return int((self.dir / "run" / name).read_text().split()[0])

    def stop(self, name, verb="kill"):
        self.running.discard(name)
        self.minicluster(verb, name)

    def start(self, *names):
        """Several names must be all the nodes that are down."""
        self.minicluster(*(("start", *names) if len(names) == 1 else ("up",)))
        self.running.update(names)

    def cut_power(self, *names):
        """Ends the servers at one instant, and drops what they have not flushed."""
        for name in names:
            os.kill(self.pid(name), signal.SIGSTOP)
        disks = [disk for name in names for disk in self.disks[name]]
        for disk in disks:
            disk.shut_down()
        for name in names:
            self.stop(name)
        for name in names:
            self.reboot(name)

    def reboot(self, name):
        """The disks of a server that is down work again, without what it has not flushed."""
        for disk in self.disks[name]:
            disk.unmount()
            disk.mount()
            disk_damage.remove_runtime_file(disk.path)

    @contextlib.contextmanager
    def ending(self, name):
        """The server may exit in this context. If it does not, it is killed at the end."""
        self.running.discard(name)
        yield
        with contextlib.suppress(CommandFailed):  # It has exited.
            self.stop(name)
        started, ended = self.dir / "run" / name, self.dir / "run" / f"{name}.end"
        if started.exists():  # minicluster would report an unexpected exit.
            self.await_exit(name)
            started.unlink()
            ended.unlink()

    @contextlib.contextmanager
    def frozen(self, *names):
        """No thread of the servers runs in this context."""
        pids = [self.pid(name) for name in names]
        for pid in pids:
            os.kill(pid, signal.SIGSTOP)
        wait_until_none(lambda: any(map(_has_active_thread, pids)) and f"{' or '.join(names)} has not stopped")
        yield
        for pid in pids:
            os.kill(pid, signal.SIGCONT)

    def await_exit(self, name: str) -> int:
        ended = self.dir / "run" / f"{name}.end"
        wait_until_none(lambda: not ended.exists() and f"{name} has not ended")
        return int(ended.read_text())

    def set_clock(self, name, ahead_seconds):
        with open(os.open(self.dir / f"clock-{name}", os.O_WRONLY | os.O_CREAT), "wb") as clock:
            clock.write(struct.pack("q", int(ahead_seconds * 1e9)))

    def check_daemons(self):
        """Fails if a daemon has exited by itself, or has logged a crash or a sanitizer's report."""
        for path in self.logs.glob("*.log"):
            with path.open("rb") as log:
                offset = log.seek(self.log_offsets.get(path, 0))
                text = log.read()
            self.log_offsets[path] = offset + text.rfind(b"\n") + 1
            if found := CRASH.search(text):
                report = text[text.rfind(b"\n", 0, found.start()) + 1 :][:CRASH_BYTES_SHOWN]
                raise Failure(f"{path.name}: {report.decode(errors='replace')}")
        for name in list(self.running):
            if (self.dir / "run" / f"{name}.end").exists() and name in self.running:
                raise Failure(f"{name} has exited unexpectedly; see {name}.log")

    def shut_down(self):
        self.running.clear()
        self.minicluster("down")

    def destroy(self):
        """Kills what is left. A process cannot die while it waits for a frozen disk."""
        for disks in self.disks.values():
            for disk in disks:
                disk.thaw()
        mark = os.fsencode(f"TRAINFS_MINICLUSTER={self.dir}")
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                ours = (process / "ns/mnt").readlink() == Path("/proc/self/ns/mnt").readlink()
                # The abort helper ends by itself, after it has failed the calls that wait for its mount.
                if ours and mark in (process / "environ").read_bytes().split(b"\0") and not _aborts(process):
                    os.kill(int(process.name), signal.SIGKILL)


def _has_active_thread(pid):
    for thread in Path(f"/proc/{pid}/task").iterdir():
        with contextlib.suppress(OSError):  # It has ended.
            if re.search(r"^State:\s[RSD]", (thread / "status").read_text(), re.MULTILINE):
                return True
    return False


def _aborts(process):
    return (process / "comm").read_text() == "trainfs-abort\n"
