"""Faults of disks and of power."""

import contextlib
import os
import re
import subprocess
import sys
import time

from . import ROOT, steps
from .actions import Incomplete
from .base import TIMEOUT_SECONDS, CommandFailed, Failure, execute, wait_until_none
from .cluster import object_prefix
from .faults import Fault
from .manifest import BLOCK_BYTES
from .trees import Dataset
from .views import RECORD_BYTES

SETTLED_SECONDS = 15  # An OSS has synced an object that has not changed for so long.
SPACE_REPORT_SECONDS = 5  # All MDTs then know the free space of an OST.


class DiskFault(Fault):
    share = 0.3
    needs = ("disks",)
    osts_min = 3
    alone = True
    destroys_data = True

    def await_finding(self, ost):
        index = self.cluster.osts.index(ost)

        def problem():
            health = self.cluster.tfs("health", statuses=(0, 1, 2))
            return f"OST{index:04x}" not in health and f"tfs health does not name the disk of {ost}:\n{health}"

        wait_until_none(problem)

    def scrub(self, ost):
        self.cluster.await_health()
        for _ in range(2):  # The first may join a scrub that has passed the objects.
            self.cluster.insist("scrub", "start", "--wait", self.cluster.osts.index(ost))


class PowerCut(DiskFault):
    """One server loses what it has not flushed."""

    def perform(self):
        with self.any_server() as name:
            self.cluster.cut_power(name)
            self.last(f"{name} is off")
            self.cluster.start(name)


class SiteFault(DiskFault):
    """All servers lose power. The applications of the load have just synced."""

    def perform(self):
        with self.run.unsynced_writes, contextlib.ExitStack() as stack:
            for name in self.cluster.servers:
                stack.enter_context(self.claim([name]))
            for worker in self.run.workers:
                stack.enter_context(worker.paused())
            for tree in (*self.run.trees, self.run.dataset):
                tree.call("sync_closed_files")
            self.run.call_workers("sync")
            self.cut()

    def cut(self):
        raise NotImplementedError


class SitePowerCut(SiteFault):
    """One process writes meanwhile."""

    def cut(self):
        mounts = [mount.path for mount in self.run.mounts if mount.name != "user-mount"]
        self.random.shuffle(mounts)
        label = f"{self.name}{next(self.run.numbers)}"
        written, read = mounts[0] / label, mounts[-1] / label
        script = ROOT / "test/lib/workloads/unsynced_writer.py"
        pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
        writer = subprocess.Popen(
            [sys.executable, script, written, read, str(self.random.random())], bufsize=0, **pipes
        )
        writer.stdout.readline()
        self.last(f"a process writes on {mounts[0].name}", longest_seconds=3)
        self.say("all servers are off")
        self.cluster.cut_power(*self.cluster.servers)
        with contextlib.suppress(BrokenPipeError):  # Its output says why it has ended.
            writer.stdin.write(b"stop\n")  # Further writes would hide a loss.
        self.cluster.start(*self.cluster.servers)
        output = writer.communicate(timeout=TIMEOUT_SECONDS)[0].decode().strip()
        if writer.returncode:
            raise Failure(f"the writer in {written} has failed: {output}")
        self.say(output)
        execute("rm", "-r", written)
        execute("sync", "--file-system", mounts[0], statuses=(0, 1))  # A later caller must not get the error.


class BrokenDisk(DiskFault):
    """The OSS keeps running. Health must name the disk, and its copies must be rebuilt, before it is repaired."""

    osts_min = 5  # one to rebuild on, while another drains

    def perform(self):
        with self.claim(self.cluster.osts) as ost:
            self.say(ost)
            (disk,) = self.cluster.disks[ost]
            index = self.cluster.osts.index(ost)
            self.damage(disk)
            self.await_finding(ost)
            wait_until_none(lambda: self.missing_copies(index))
            self.cluster.cut_power(ost)
            if self.random.random() < 0.5:
                self.say(f"{ost} gets a new disk")
                disk.unmount()
                disk.format()
                self.cluster.insist("ost", "lost", index)
                self.cluster.minicluster("replace", ost)
            self.cluster.start(ost)

    def missing_copies(self, index):
        chains = [
            chain["chain"]
            for chain in self.cluster.query("chain", "list", "--all")["chains"]
            if sum(each["state"] == "serving" and each["ost"] != index for each in chain["members"])
            < (sum(map(int, chain["parity"].split("+"))) if chain.get("parity") else chain["copies"])
        ]
        return chains and f"the copies of ost{index} have not been rebuilt in the chains {', '.join(chains)}"


class DeadDisk(BrokenDisk):
    def damage(self, disk):
        disk.shut_down()


class ReadOnlyDisk(BrokenDisk):
    def damage(self, disk):
        disk.turn_read_only()


class HungDisk(DiskFault):
    """Writes must go on without the disk, and it must return to service by itself."""

    def perform(self):
        with self.claim(self.cluster.osts) as ost:
            path = self.run.mounts[0].path / f"{self.name}{next(self.run.numbers)}"
            execute("tfs", "setstripe", "-c", -1, "-S", "64K", path)
            self.say(ost)
            (disk,) = self.cluster.disks[ost]
            disk.freeze()
            execute(
                "dd", "if=/dev/urandom", f"of={path}", "bs=1M", "count=1", "conv=notrunc,fsync", seconds=TIMEOUT_SECONDS
            )
            self.say("writes go on")
            self.await_finding(ost)
            disk.thaw()
            execute("rm", path)


class FullDisk(DiskFault):
    destroys_data = False

    def perform(self):
        errors = {client.name: ["ENOSPC"] for client in self.run.clients}
        with self.claim(self.cluster.osts) as ost, self.run.allowing_errors(errors):
            with self.cluster.disks[ost][0].filled():
                time.sleep(2)  # The OSS measures its space.
                self.last(ost)
            self.cluster.await_health()
            time.sleep(SPACE_REPORT_SECONDS)


class Corruption(DiskFault):
    """Bytes of synced blocks change on one OST. A scrub ends the fault, so that no block rots on all its OSTs."""

    needs = ()

    def logs(self):
        return [self.run.mounts[0].path / self.run.dataset.name / name for name in steps.LOGS]

    def cold_blocks(self, ost):
        """The blocks in the middle of the logs, as (object file, offset)."""
        for log in self.logs():
            for path in self.cluster.objects(ost, f"{object_prefix(log)}*"):
                with contextlib.suppress(FileNotFoundError):
                    data = path.read_bytes()
                    for offset in range(0, len(data), BLOCK_BYTES):
                        record = re.match(rb"%07d@(\w+)\." % Dataset.COLD_TAG, data[offset : offset + RECORD_BYTES])
                        if record and 0 < int(record[1], 16) < steps.LOG_BYTES - BLOCK_BYTES:
                            yield path, offset

    def corrupt(self, ost, blocks):
        if not blocks:
            raise Incomplete
        for path, offset in self.random.sample(blocks, min(len(blocks), 6)):
            self.say(f"{ost}, object {path.name}, offset {offset}")
            with contextlib.suppress(FileNotFoundError), path.open("r+b") as file:
                os.pwrite(file.fileno(), b"ROT!", offset)


class Rot(Corruption):
    def perform(self):
        with self.claim(self.cluster.osts) as ost:
            self.corrupt(ost, [*self.cold_blocks(ost), *self.settled_blocks(ost)])
            self.last("the load meets the corrupt blocks")
            self.scrub(ost)

    def settled_blocks(self, ost):
        for path in self.cluster.objects(ost):
            with contextlib.suppress(FileNotFoundError):
                status = path.stat()
                if status.st_size > 4 and time.time() - status.st_ctime > SETTLED_SECONDS:
                    yield path, self.random.randrange(status.st_size - 4)


class RotAndCrash(Corruption):
    """The head of a chain crashes while other blocks of its corrupt objects are dirty."""

    def perform(self):
        head = re.search(r"ost: (\d+),", execute("tfs", "getstripe", self.random.choice(self.logs())))[1]
        with self.claim([f"ost{head}"]) as ost:
            with self.run.dataset.paused():  # A read would repair the blocks.
                self.corrupt(ost, list(self.cold_blocks(ost)))
                self.run.dataset.call("update_logs")
                self.cluster.stop(ost)
            self.cluster.start(ost)
            self.scrub(ost)


class RotDuringRebuild(DiskFault):
    """Two copies of a file are rebuilt from the third, which has a corrupt block. Their OSTs must bring it back."""

    osts_min = 6  # two to rebuild on, while another drains

    def perform(self):
        path = self.run.mounts[0].path / f"{self.name}{next(self.run.numbers)}"
        model = self.run.dir / path.name
        model.write_bytes(self.random.randbytes(4 * BLOCK_BYTES))
        execute("tfs", "setstripe", "-c", 1, path)
        execute("dd", f"if={model}", f"of={path}", "conv=notrunc,fsync", "bs=1M")
        pattern = f"{path.stat().st_ino:016x}*"

        def replicas():
            return {each.parents[3].name: each for each in self.cluster.objects(name=pattern)}

        holders = sorted(replicas())
        with self.claim(holders) as first, self.claim(holders) as second:
            third = [replica for ost, replica in replicas().items() if ost not in (first, second)]
            is_in_place = len(third) == 1 and sorted(replicas()) == holders  # Otherwise a member is moving.
            if is_in_place:
                self.say(f"{first} and {second} are down, and the third copy of {path.name} is corrupt")
                for ost in first, second:
                    self.cluster.stop(ost, "stop")
                with third[0].open("r+b") as file:
                    os.pwrite(file.fileno(), b"ROT!", self.random.randrange(3 * BLOCK_BYTES))
                wait_until_none(lambda: len(replicas().keys() - {first, second}) < 3 and "no rebuild has begun")
                for ost in first, second:
                    self.cluster.start(ost)
                wait_until_none(lambda: self.difference(path, model))
        execute("rm", path, model)
        if not is_in_place:
            raise Incomplete
        for _ in range(2):  # A scrub may have reported the object meanwhile.
            self.cluster.insist("scrub", "start", "--wait")

    def difference(self, path, model):
        copy = model.with_suffix(".read")
        try:
            execute("dd", f"if={path}", f"of={copy}", "iflag=direct", "bs=1M")
        except CommandFailed as failure:
            return str(failure)
        execute("cmp", copy, model)
        copy.unlink()
        return None
