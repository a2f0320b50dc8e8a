"""Faults of the stores of MDTs and the indexes of OSTs, alone and in pairs."""

import contextlib
import errno
import json
import shutil

import disk_damage

from .base import TIMEOUT_SECONDS, execute, wait_until_none
from .disk_faults import DiskFault


class StoreFault(DiskFault):
    def perform(self):
        with self.outage():
            pass
        self.recover()

    def outage(self):
        """A context in which one server is out of service. At its end, the server returns with any damage."""
        raise NotImplementedError

    def recover(self):
        """Leaves no damage for the next fault to add to."""
        raise NotImplementedError

    def stop_and_damage(self, name, store, image, files, faults):
        self.last(f"{name} moves on from its image")
        self.cluster.stop(name, verb := self.random.choice(("stop", "kill")))
        done = disk_damage.damage(store, image, self.random.choice(files), self.random.choice(faults), self.random)
        self.say(f"{store.relative_to(self.cluster.dir)} after a {verb}: {done}")
        shutil.rmtree(image)


class MdtFault(StoreFault):
    mdss_min = 3
    destroys_data = False

    def recover(self):
        self.cluster.insist("fsck", statuses=(0, errno.EUCLEAN))  # It reads every page.
        self.cluster.await_health()


class DamagedMdt(MdtFault):
    """An MDS returns with a damaged or old file."""

    needs = ()

    @contextlib.contextmanager
    def outage(self):
        with self.claim(self.cluster.mdss) as name:
            store, image = self.random.choice(self.cluster.targets(name)) / "mdt", self.run.dir / "mdt-image"
            self.cluster.stop(name)
            disk_damage.copy_store(store, image)
            self.cluster.start(name)
            self.stop_and_damage(name, store, image, disk_damage.MDT_FILES, disk_damage.FAULTS)
            yield
            self.cluster.start(name)


class MdtDiskFault(MdtFault):
    """One disk fails under a running MDS. Its MDT must take changes before the disk is repaired."""

    @contextlib.contextmanager
    def outage(self):
        with self.claim(self.cluster.mdss) as name:
            mdt = self.random.randrange(self.run.plan.mdts)
            path = self.run.mounts[0].path / f"{self.name}{next(self.run.numbers)}"
            self.say(f"MDT{mdt} of {name}")
            with self.failing(name, self.cluster.disks[name][mdt]):
                execute("tfs", "mkdir", "-i", mdt, path, seconds=TIMEOUT_SECONDS)
                execute("sync", path, seconds=TIMEOUT_SECONDS)
                self.last("changes go on")
                yield
            execute("rmdir", path)


class BrokenMdtDisk(MdtDiskFault):
    @contextlib.contextmanager
    def failing(self, name, disk):
        with self.cluster.ending(name):  # An MDS exits when a write fails.
            self.say((fail := self.random.choice((disk.shut_down, disk.turn_read_only))).__name__)
            fail()
            yield
        self.cluster.reboot(name)
        self.cluster.start(name)


class HungMdtDisk(MdtDiskFault):
    @contextlib.contextmanager
    def failing(self, name, disk):
        disk.freeze()
        yield
        disk.thaw()


class OstFault(StoreFault):
    needs = ()

    @contextlib.contextmanager
    def outage(self):
        with self.claim(self.cluster.osts) as self.ost:
            store, image = self.cluster.dir / self.ost, self.run.dir / "ost-image"
            with self.cluster.frozen(self.ost):  # The MDS refuses an image from before a restart.
                disk_damage.copy_store(store, image)
            self.chains_before = self.own_chains()
            self.stop_and_damage(self.ost, store, image, disk_damage.INDEX_FILES, self.faults)
            yield
            self.stay_down()
            self.old_objects = self.cluster.objects(self.ost)
            self.cluster.start(self.ost)

    def stay_down(self):
        """Returns when the OSS is to start again."""

    def chains(self) -> list[dict]:
        return json.loads(self.cluster.insist("chain", "list", "--all", "--json"))["chains"]

    def own_chains(self) -> set[str]:
        index = self.cluster.osts.index(self.ost)
        return {chain["chain"] for chain in self.chains() if any(each["ost"] == index for each in chain["members"])}

    def remove_leftovers(self):
        """Only fsck knows of the fragments that an old image brings back, and of the unmarked replicas of removed
        files in the chains that have replaced the OST."""

        def unhealthy():
            return ", ".join(f"{row['chain']} is {row['state']}" for row in self.chains() if row["state"] != "healthy")

        wait_until_none(unhealthy)
        left = self.chains_before - self.own_chains()
        if left or any(row.get("parity") for row in self.chains()):
            self.say(f"{self.ost} has left {len(left)} chains; fsck removes its leftovers")
            self.cluster.insist("fsck", "--repair", statuses=(0, errno.EUCLEAN))
            self.cluster.insist("scrub", "start", "--wait", self.cluster.osts.index(self.ost))
            self.cluster.note_leftovers(self.ost, self.old_objects)

    def recover(self):
        self.remove_leftovers()
        self.scrub(self.ost)  # It reads every record of the index.
        self.cluster.await_health()


class DamagedIndex(OstFault):
    """An OSS returns with a damaged or old file in its index."""

    faults = disk_damage.FILE_FAULTS


class DamagedIndexAndRebuild(OstFault):
    """The same, but the OSS returns only when another OST has replaced it in some chain."""

    faults = disk_damage.FILE_FAULTS
    osts_min = 5  # one to rebuild on, while another drains

    def stay_down(self):
        if before := self.chains_before:
            wait_until_none(lambda: before <= self.own_chains() and f"{self.ost} is still in all its chains")


class RestoredOst(OstFault):
    """An OSS returns from an image that was taken while it ran."""

    faults = ("old-image",)


class TwoBadDisks(DiskFault):
    """An MDS and an OSS are out of service at the same time, and then both repair themselves."""

    mdss_min = 3

    def perform(self):
        families = self.random.sample((MdtFault, OstFault), 2)
        kinds = ([kind for kind in family.kinds() if kind.osts_min <= len(self.cluster.osts)] for family in families)
        first, second = (self.random.choice(each)(self.run, self.random) for each in kinds)
        with first.outage(), second.outage():
            self.last(f"{first.name} overlaps {second.name}")
        # The OST comes first, because its leftovers degrade health.
        for fault in sorted((first, second), key=lambda fault: isinstance(fault, MdtFault)):
            fault.recover()
