"""Faults of processes, networks, memory and clocks. `perform` injects one, and ends it again."""

import contextlib
import os
import signal
import time

from . import machine
from .actions import Event, Incomplete
from .base import execute, wait_until_none
from .cluster import MANAGER, OST_LEASE_SECONDS
from .network import CLIENTS

DAY_SECONDS = 86400
MOUNT_KILLED = "killed"


class Fault(Event):
    share = 0.4
    alone = False  # It starts in a healthy cluster, and no other fault overlaps it.
    destroys_data = False  # of one copy
    extends_load = False  # by its duration if it is required, so that it displaces no other fault

    def claim(self, names):
        return self.run.claim(names, self.random)

    def mounts(self):
        return [mount.name for mount in self.run.mounts]

    def any_server(self):
        return self.claim(self.random.choice((self.cluster.mdss, self.cluster.osts)))

    def last(self, text, longest_seconds=2.4 * OST_LEASE_SECONDS):
        """Half of the faults are brief. Of the others, many outlast a lease."""
        seconds = self.random.uniform(0.1, min(self.random.choice((1, longest_seconds)), self.run.plan.seconds / 4))
        self.say(f"{text} for {seconds:.1f} s")
        time.sleep(seconds)


class Outage(Fault):
    verb = "kill"

    def perform(self):
        with self.victim() as name:
            self.cluster.stop(name, self.verb)
            self.last(f"{name} is down")
            self.cluster.start(name)


class KillOss(Outage):
    def victim(self):
        return self.claim(self.cluster.osts)


class KillMds(Outage):
    def victim(self):
        return self.claim(self.cluster.mdss)


class KillManager(Outage):
    def victim(self):
        return self.claim([MANAGER])


class RestartServer(Outage):
    verb = "stop"
    victim = Fault.any_server


class Pause(Fault):
    """A client pauses for less than its lease, because an eviction loses data. losses/ has the longer stall."""

    def perform(self):
        with self.claim(self.mounts()) if self.random.random() < 0.2 else self.any_server() as name:
            pid = self.cluster.pid(name)
            os.kill(pid, signal.SIGSTOP)
            self.last(name) if name in self.cluster.servers else self.last(name, longest_seconds=2)
            os.kill(pid, signal.SIGCONT)


class CrashClient(Fault):
    """The supervisor starts a new client. Changes in flight can fail."""

    alone = True

    def perform(self):
        with self.run.claim_mount(self.random) as name, self.run.allowing_errors({name: ["EIO"]}):
            pid = self.cluster.pid(name)
            self.say(name)
            os.kill(pid, signal.SIGKILL)
            wait_until_none(lambda: os.path.exists(f"/proc/{pid}") and f"the client of {name} has not ended")
            execute("stat", "--file-system", self.run.dir / name)


class KillMount(Fault):
    """A node dies with open files and with sizes that it has not reported."""

    alone = True

    def perform(self):
        with self.run.claim_mount(self.random) as name:
            self.run.call_workers("leave", name)
            self.say(name)
            with self.run.excusing({name: [MOUNT_KILLED]}):
                self.cluster.stop(name)
                self.cluster.start(name)
            self.run.call_workers("rejoin")


class Partition(Fault):
    needs = ("network",)

    def separate(self, name, others):
        way = self.random.choice(("to", "from", "to and from"))
        others = [other for other in others if other != name]
        links = [(name, other) for other in others if "to" in way] + [
            (other, name) for other in others if "from" in way
        ]
        with self.cluster.network.dropping(links):
            self.last(f"{name} loses packets {way} {', '.join(others)}")


class PartitionOss(Partition):
    osts_min = 2

    def perform(self):
        with self.claim(self.cluster.osts) as name:
            peers = [ost for ost in self.cluster.osts if ost != name]
            groups = [peers, [self.random.choice(peers)], [CLIENTS]]
            if name != "ost0":  # The mount on that node would be evicted.
                groups += [self.cluster.mdss, [*self.cluster.servers, CLIENTS]]
            self.separate(name, self.random.choice(groups))


class PartitionMds(Partition):
    def perform(self):
        with self.claim(self.cluster.mdss) as name:
            self.separate(name, self.random.choice((self.cluster.mdss, [*self.cluster.servers, CLIENTS])))


class ReclaimMemory(Fault):
    def perform(self):
        done = [machine.reclaim_memory(worker.process.pid, self.run.dir) for worker in self.run.workers]
        for name in (*self.mounts(), self.random.choice(self.cluster.servers)):
            with self.claim([name]):
                done.append(machine.reclaim_memory(self.cluster.pid(name), self.run.dir))
        if not all(done):
            raise Incomplete


class EvictMetadata(Fault):
    """The metadata stores of all servers leave the page cache, so requests wait for the disk."""

    share = 0.3
    needs = ("disks",)

    def perform(self):
        done = []
        for name in self.cluster.mdss:
            with self.claim([name]):
                self.say(name)
                for target in self.cluster.targets(name):
                    with contextlib.suppress(FileNotFoundError):  # A copy is replacing the store.
                        done.append(machine.evict_file(self.cluster.pid(name), target / "mdt" / "data.mdb"))
        if not any(done):
            raise Incomplete


class ClockJump(Fault):
    """The final checks look for times that have stayed wrong."""

    needs = ("clocks",)

    def perform(self):
        groups = self.cluster.mdss, self.cluster.mdss, self.cluster.osts, [*self.mounts(), MANAGER]
        with self.claim(self.random.choice(groups)) as name:
            seconds = self.random.choice((-1, 1, 1)) * self.random.choice(
                (20, 3600, 2 * DAY_SECONDS, 365 * DAY_SECONDS)
            )
            self.cluster.set_clock(name, seconds)
            self.last(f"the clock of {name} is off by {seconds} s")
            self.cluster.set_clock(name, 0)
