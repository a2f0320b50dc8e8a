"""Mounts with the option snapshot. Each lives for one action, on a snapshot of a tree that goes on changing."""

import contextlib
import json
import os
import signal
import subprocess
from concurrent.futures import ThreadPoolExecutor

from . import counters, manifest, shared_reader
from .actions import Incomplete, Migration
from .base import TIMEOUT_SECONDS, CommandFailed, Failure, execute, wait_until_none

OPTIONS = ("nolocal_reads", "nolocal_reads,encrypt", "node=node0,rack=rack0")
EBUSY = 16


class SnapshotMount:
    """Use it in a `with` statement. At its end, no session has the snapshot pinned."""

    def __init__(self, action, directory, name):
        self.action, self.cluster, self.directory, self.name = action, action.cluster, directory, name
        self.path = action.run.dir / name

    def __enter__(self):
        self.path.mkdir()
        log = self.cluster.logs / f"{self.name}.log"
        options = f"snapshot,connect_timeout=60,key={self.cluster.key('client')},{self.action.random.choice(OPTIONS)}"
        source = f"{self.cluster.source}/{self.directory}/.snapshots/{self.name}"
        self.action.say(f"mounts {self.directory}/.snapshots/{self.name}")
        command = ["trainfs-client", "-f", "--log-file", log, "-o", options, source, self.path]
        environment = os.environ | {"TRAINFS_MINICLUSTER": str(self.cluster.dir)}  # A failed run kills it.
        self.supervisor = subprocess.Popen(command, env=environment, stdin=subprocess.DEVNULL)
        wait_until_none(lambda: self.supervisor.poll() is None and not self.is_mounted() and "the mount hangs")
        if self.supervisor.returncode is not None:
            self.await_release()
            raise CommandFailed(list(map(str, command)), self.supervisor.returncode, log.read_text())
        return self

    def __exit__(self, _kind, error, _traceback):
        if error and not isinstance(error, CommandFailed | Incomplete):
            return
        execute("umount", "--internal-only", "--no-canonicalize", self.path)
        self.supervisor.wait(TIMEOUT_SECONDS)
        self.await_release()

    def is_mounted(self):
        with open("/proc/self/mountinfo") as table:
            return f" {self.path} " in table.read()

    def await_release(self):
        wait_until_none(lambda: self.pins() and f"{self.name} stays pinned")

    def pins(self):
        try:
            listed = json.loads(execute("tfs", "snapshot", "list", "--json", self.action.mount / self.directory))
        except CommandFailed:  # That mount's client has crashed.
            return 1
        return sum(each["mounts"] for each in listed if each["name"] == self.name)

    def client(self):
        return json.loads(execute("tfs", "client", "status", "--json", self.path))[0]["client_pid"]

    def evict(self):
        for each in self.cluster.query("clients"):
            if each["client"].endswith(str(self.path)) and each["state"] == "connected":
                self.cluster.tfs("clients", "evict", each["session"])

    def drop_pages(self):
        execute("find", self.path, "-type", "f", "-exec", "dd", "if={}", "iflag=nocache", "count=0", ";")

    def check_shared_reads(self, wanted):
        """A buffer falls back to plain calls without a word. Only a restart excuses that, and none overlaps this."""
        shared_reader.check(self.path, wanted)
        found = counters.read(self.path)["shared_buffers.read_bytes"]
        if found < (least := sum(entry.get("size", 0) for entry in wanted.values())):
            raise Failure(f"{self.path} has read {found} bytes into shared buffers, should have read at least {least}")


class OfMountedSnapshot(Migration):
    def snapshot(self):
        """Returns its path, and what it must have."""
        wanted = self.copy_tree("snapshot", "create", self.mount / self.tree.name, self.label)
        return f"{self.tree.name}/.snapshots/{self.label}", wanted

    def delete(self, **options):
        return self.tfs("snapshot", "delete", self.mount / self.tree.name, self.label, **options)


class MountSnapshot(OfMountedSnapshot):
    """It stays and reads right while its data moves, and its client is restarted, killed or evicted."""

    def perform(self):
        path, wanted = self.snapshot()
        self.run.copies[path] = wanted
        with SnapshotMount(self, self.tree.name, self.label) as mount, ThreadPoolExecutor() as pool:
            self.delete(statuses=(EBUSY,))
            for event in self.random.sample(("migration", "restart", "crash", "eviction"), 2):
                self.say(f"{event} under a plain reader and one with a shared buffer")
                with shared_reader.reading(mount.path, wanted):
                    reader = pool.submit(manifest.check, mount.path, wanted)
                    self.cause(event, mount, path)
                    reader.result()
                mount.drop_pages()
            manifest.check(mount.path, wanted)
            mount.check_shared_reads(wanted)
        self.delete_surplus_copies()

    def cause(self, event, mount, path):
        if event == "migration":
            self.migrate("--quiet", "--force", "--block", *self.layout("--copies", 3), self.mount / path)
        elif event == "restart":
            self.tfs("client", "restart", mount.path)
        elif event == "crash":
            os.kill(mount.client(), signal.SIGKILL)
        else:
            mount.evict()


class LoseSnapshot(OfMountedSnapshot):
    """It is deleted while its mount is stopped and evicted. A reader then gets EIO, or all of it."""

    share = 0.3  # Changes of the directories above it wait for its lease.

    def perform(self):
        _, wanted = self.snapshot()
        with SnapshotMount(self, self.tree.name, self.label) as mount:
            execute("find", mount.path, "-maxdepth", self.random.randint(1, 3), "-ls")
            with contextlib.ExitStack() as stack:
                client = mount.client()
                os.kill(client, signal.SIGSTOP)
                stack.callback(os.kill, client, signal.SIGCONT)
                mount.evict()
                mount.await_release()
                self.delete()
            try:
                manifest.check(mount.path, wanted)
            except CommandFailed as failure:
                if "Input/output error" not in failure.output:
                    raise Failure(str(failure)) from failure
