"""What users, operators and the manager do during the load.

A command may fail while a fault disturbs the cluster. The action then does not count as completed.
"""

import errno
import math
import os
import re
import time

from . import manifest, slots, steps
from .base import TIMEOUT_SECONDS, CommandFailed, Failure, Kind, execute

COPIES_KEPT = 6  # snapshots and clones
LAYOUTS = (
    ["-c 1"],
    ["-c 2 -S 64K"],
    ["-c 3 -S 256K"],
    ["-E 128K -c 1 -S 64K", "-E 1M -c 2 -S 128K", "-E -1 -c 3 -S 1M"],
)
# What `tfs migrate` reports about a file that the load removes, replaces or truncates, or that another move has.
LOST_RACE = re.compile(r"No such file|Stale file handle|levels of symbolic links|keeps being truncated|moved already")


class Incomplete(Exception):
    """The action or fault had no effect this time, and nothing is wrong."""


class Event(Kind):
    """An action or a fault. Each occurrence is a new instance."""

    def __init__(self, run, random):
        self.run, self.cluster, self.random = run, run.cluster, random

    def say(self, text):
        self.run.say(f"{self.name}: {text}")

    def perform(self):
        raise NotImplementedError


class Action(Event):
    longest_rest_seconds = 4  # before it


class FileAction(Action):
    """Works through a mount. These run one at a time, beside one ClusterAction."""

    def __init__(self, run, random):
        super().__init__(run, random)
        self.mount = random.choice([mount for mount in run.mounts if mount.name != "user-mount"]).path
        self.tree = random.choice(run.trees)
        self.label = f"{self.name}{next(run.numbers)}"

    def tfs(self, *arguments, prefix=(), remark="", **options):
        self.say(" ".join(map(str, arguments)).replace(f"{self.run.dir}/", "") + remark)
        return execute(*prefix, "tfs", *arguments, **options)

    def copy_tree(self, *command):
        """Returns what the copy must have. The tree's files stay open, mapped and unsynced meanwhile."""
        with self.tree.paused():
            if (wanted := self.tree.call("describe")) is None:
                raise Incomplete
            self.tfs(*command)
        return wanted

    def keep(self, path, wanted):
        self.run.copies[path] = wanted
        self.delete_surplus_copies()

    def delete_surplus_copies(self):
        while len(self.run.copies) > COPIES_KEPT:
            self.delete_copy()

    def delete_copy(self):
        path = self.random.choice(list(self.run.copies))
        manifest.check(self.mount / path, self.run.copies[path])
        del self.run.copies[path]
        directory, is_snapshot, name = path.partition("/.snapshots/")
        if is_snapshot:
            self.tfs("snapshot", "delete", self.mount / directory, name)
        elif self.random.random() < 0.7:
            self.tfs("rm", "-r", self.mount / path)
        else:
            execute("rm", "-r", self.mount / path)
        if os.path.lexists(self.mount / path):
            raise Failure(f"{self.mount / path} still exists after its removal")


class Snapshot(FileAction):
    def perform(self):
        wanted = self.copy_tree("snapshot", "create", self.mount / self.tree.name, self.label)
        self.keep(f"{self.tree.name}/.snapshots/{self.label}", wanted)


class Clone(FileAction):
    def perform(self):
        self.keep(self.label, self.copy_tree("clone", self.mount / self.tree.name, self.mount / self.label))


class LiveSnapshot(FileAction):
    """Makes, checks and deletes a snapshot of a file while three mounts write to it."""

    def perform(self):
        directory = self.mount / slots.DIRECTORY
        oldest = self.run.versions.acknowledged[:]
        self.tfs("snapshot", "create", "--per-file", directory, self.label)
        path = directory / ".snapshots" / self.label / slots.FILE
        data = self.read(path)
        self.run.versions.check_file(data, oldest)
        time.sleep(1)
        if self.read(path) != data:
            raise Failure(f"{path} has changed")
        self.tfs("snapshot", "delete", directory, self.label)

    def read(self, path):
        execute("dd", f"if={path}", f"of={self.run.dir / self.name}", "bs=1M", "iflag=direct")
        return (self.run.dir / self.name).read_bytes()


class Migration(FileAction):
    osts_min = 3

    def layout(self, *placement):
        placement = placement or ("--copies", self.random.choice((2, 3, 3)))
        return [word for component in self.random.choice(LAYOUTS) for word in (*component.split(), *placement)]

    def files(self):
        dataset_file = f"{self.run.dataset.name}/{self.random.choice(steps.LOGS + steps.SHARDS)}"
        return self.mount / self.random.choice((self.tree.name, self.tree.name, slots.DIRECTORY, dataset_file))

    def migrate(self, *arguments, **options):
        try:
            self.tfs("migrate", *arguments, **options)
        except CommandFailed as failure:
            if failure.output and all(LOST_RACE.search(line) for line in failure.output.splitlines()):
                raise Incomplete from failure
            raise


class Migrate(Migration):
    def perform(self):
        self.migrate("--quiet", "--force", "--block", *self.layout(), self.files())


class MigrateToPool(Migration):
    """Leaves files with one copy, so the seed has no fault that destroys data."""

    share = 0.3
    needs = ("pools",)
    osts_min = 6

    def perform(self):
        placement = "--pool", self.random.choice(("fast", "slow")), "--copies", self.random.choice((1, 1, 2))
        self.migrate("--quiet", "--force", "--block", *self.layout(*placement), self.files())


class KillMigration(Migration):
    def perform(self):
        killer = "timeout", "--foreground", "--signal=KILL", round(self.random.uniform(0.1, 1), 2)
        path = self.mount / slots.DIRECTORY / slots.FILE
        self.migrate("-q", "--force", "-b", "-W", "2M", *self.layout(), path, prefix=killer, statuses=(0, 124, 137))


class MigrateDirectory(Migration):
    mdts_min = 2
    share = 0.9  # of the seeds with two MDTs

    def perform(self):
        mdts = self.random.sample(range(self.run.plan.mdts), self.random.randint(1, self.run.plan.mdts))
        self.migrate("-m", ",".join(map(str, mdts)), "-d", self.mount / self.tree.name / self.random.choice("pq."))


class RestartClient(FileAction):
    def perform(self):
        with self.run.claim_mount(self.random) as name:
            self.run.restarting_until.value = math.inf
            try:
                self.tfs("client", "restart", self.run.dir / name)
            finally:
                self.run.restarting_until.value = time.monotonic()


class Bench(FileAction):
    """Its probes drop pages and directory entries from the caches that the load uses."""

    share = 0.4

    def perform(self):
        directory = self.mount / self.label
        execute("mkdir", directory)
        self.tfs("bench", "--duration", 2, "--size", "16M", directory)
        execute("rmdir", directory)  # It has left nothing.


class ClusterAction(Action):
    """Needs no mount."""

    longest_rest_seconds = 10

    def await_job(self, is_done):
        """A job may take any time while faults occur."""
        began = time.monotonic()
        while not is_done():
            waited = time.monotonic() - began
            if waited > 30 and self.run.disturbed_since(began):
                raise Incomplete
            if waited > TIMEOUT_SECONDS:
                raise Failure(f"{self.name} has not finished within {TIMEOUT_SECONDS} s")
            time.sleep(1.5)


class Drain(ClusterAction):
    share = 0.4
    osts_min = 5

    def perform(self):
        index = self.random.randrange(len(self.cluster.osts))
        self.say(f"ost{index}")
        try:
            self.cluster.tfs("ost", "drain", "--no-wait", index)
            self.await_job(lambda: self.cluster.query("ost", "drain", "--status", index)[0]["state"] == "drained")
        finally:
            self.cluster.insist("ost", "drain", "--cancel", index)


class Rebalance(ClusterAction):
    share = 0.4
    needs = ("disks",)
    osts_min = 5

    def perform(self):
        with self.run.claim(self.cluster.osts, self.random) as ost, self.cluster.disks[ost][0].filled(128 << 20):
            self.say(f"{ost} is fuller than the others")
            time.sleep(3)  # The OSS reports its space.
            try:
                self.cluster.tfs("rebalance", "--threshold", 1, "--no-wait")
                self.await_job(lambda: (job := self.job())["state"] != "running" or self.moves(job) >= 3)
            finally:
                self.cluster.insist("rebalance", "--cancel", statuses=(0, errno.ESRCH))
        if not self.moves(self.job()):
            raise Incomplete

    def moves(self, job):
        return job["files_moved"] + job["replicas_moved"]

    def job(self):
        return self.cluster.query("rebalance", "--status")["job"]


class Scrub(ClusterAction):
    def perform(self):
        self.cluster.tfs("scrub", "start", "--wait")


class Switch(ClusterAction):
    def perform(self):
        try:
            self.cluster.tfs("set_param", f"{self.parameter}=off")
            time.sleep(self.random.uniform(0, 2))
            self.cluster.tfs("set_param", f"{self.parameter}=on")
        except CommandFailed:  # It must not stay off for the rest of the seed.
            self.cluster.insist("set_param", f"{self.parameter}=on")
            raise


class SwitchWriteBehind(Switch):
    parameter = "write-behind"


class SwitchQueuedRenames(Switch):
    parameter = "queued-renames"


class RotateKey(ClusterAction):
    def perform(self):
        name = self.random.choice(
            [key for key in ("client", "server", "admin", "user") if self.cluster.key(key).exists()]
        )
        self.say(name)
        try:
            self.cluster.tfs("key", "rotate", name, "-o", self.cluster.key(name))
        except CommandFailed as failure:
            if failure.status == errno.EBUSY:  # A node has not noticed the last rotation yet.
                raise Incomplete from failure
            raise
