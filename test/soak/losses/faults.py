"""Faults that meet jobs with queued changes and buffered writes.

The jobs have a mount to themselves, so the other workloads go on, and still may neither fail nor lose anything.
"""

import contextlib
import os
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from ..actions import Incomplete
from ..base import TIME_FACTOR, CommandFailed, Failure, execute, wait_until_none
from ..clients import JOB_MOUNT, RIVAL_MOUNT
from ..faults import MOUNT_KILLED, Fault
from . import oracle
from .crew import Crew, Eviction, Member
from .job import Order
from .journal import Call

# The summary counts these. They show whether the faults have met anything.
OUTCOMES = (
    "evictions-with-loss",
    "evictions-without-loss",
    "lost-entries",
    "lost-attributes",
    "lost-writes",
    "locks-taken-twice",
    "failed-calls",
    "refused-renames",
    "refused-rival-renames",
    "refused-unmounts",
    "forks-without-osts",
)
CLIENT_LEASE_SECONDS, RECALL_SECONDS = 10, 60
QUEUEING_RESUMES_SECONDS = 2  # after an unmount that has failed


class LossFault(Fault):
    share = 0.15  # Each seed also requires one of them.
    alone = True
    extends_load = True

    def sessions(self) -> set[tuple[str, str, str]]:
        """The mount, MDT and number of each connected session of a mount."""
        listed = (each for each in self.cluster.query("clients") if each["state"] == "connected")
        found = {(os.path.basename(each["client"]), each["mdt"], each["session"]) for each in listed}
        return {session for session in found if session[0].endswith("-mount")}

    @contextlib.contextmanager
    def evicting_only(self, victim: str | None) -> Iterator[None]:
        wanted = {session for session in self.sessions() if session[0] != victim}
        yield
        listed = {each["session"] for each in self.cluster.query("clients") if each["state"] != "ending"}
        if ended := sorted(session for session in wanted if session[2] not in listed):
            raise Failure(f"{self.name} has also ended these sessions: {ended}")

    def sessions_of(self, name: str) -> set[str]:
        return {number for mount, _, number in self.sessions() if mount == name}

    def evict(self, sessions: set[str]) -> None:
        """A name would be ambiguous while the sessions of a killed mount remain."""
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda number: self.cluster.tfs("clients", "evict", number), sessions))


class EvictSharedMount(LossFault):
    """A mount of the workloads is evicted after they have synced. What it has cached changes meanwhile."""

    def perform(self) -> None:
        with self.claim(self.mounts()) as name, self.run.unsynced_writes, self.evicting_only(name):
            self.run.call_workers("leave", name)
            self.say(name)
            with self.run.excusing({name: [MOUNT_KILLED]}):
                self.evict(old := self.sessions_of(name))
                wait_until_none(lambda: len(self.sessions_of(name) - old) < len(old) and f"{name} has not reconnected")
            self.run.call_workers("rejoin")


class JobFault(LossFault):
    needs = ("jobs", "unmounts")
    victim: str | None = JOB_MOUNT
    is_complete = True

    def perform(self) -> None:
        self.mount, self.eviction = self.run.dir / JOB_MOUNT, Eviction()
        self.crew = Crew(self)
        self.say(" ".join(self.crew.tops))
        with self.evicting_only(self.victim):
            self.crew.advance(Order.WORK, self.random.randint(20, 100))
            self.fork_without_osts()
            self.crew.advance(Order.WORK, 20)
            self.strike()
            self.crew.await_end()
            self.say("the jobs have ended")
            self.check()
            self.crew.remove()
        if not self.is_complete:
            raise Incomplete

    def strike(self) -> None:
        """Injects the fault, ends it, and orders the jobs to end."""
        raise NotImplementedError

    def check(self) -> None:
        self.crew.each(lambda member: member.judge(self.eviction))

    def fork_without_osts(self) -> None:
        """The children must not wait for their parent's buffered writes. A job whose own call waits cannot fork."""

        def problem() -> list[str]:
            last = {member.path: member.calls()[-1] for member in self.crew.members}
            waiting = (path for path, call in last.items() if call.verb == "fork" and not call.ended)
            return [f"a child of {path} waits for an OST" for path in waiting]

        with self.cluster.frozen(*self.cluster.osts):
            time.sleep(0.05 * TIME_FACTOR)
            self.crew.order(Order.FORK)
            time.sleep(0.2 * TIME_FACTOR)
            wait_until_none(problem, 30 * TIME_FACTOR)  # before the calls of the workloads time out
            self.run.counts["forks-without-osts"] += sum(each.calls()[-1].verb == "fork" for each in self.crew.members)

    @contextlib.contextmanager
    def filling_queues(self) -> Iterator[None]:
        """No MDS runs in this context, and the jobs have gone on without one."""
        self.crew.advance(Order.QUEUE, 30)
        with self.cluster.frozen(*self.cluster.mdss):
            time.sleep(self.random.uniform(0.1, 0.3) * TIME_FACTOR)
            yield

    def unmount(self, *options: str) -> str | None:
        """Returns the message if it fails."""
        try:
            execute("umount", *options, self.mount)
        except CommandFailed as failure:
            self.say(str(failure).splitlines()[0])
            return str(failure)
        return None


class EvictionFault(JobFault):
    """It counts as completed only if it has lost a change."""

    def begin_eviction(self) -> None:
        self.eviction.began, self.leaders_before = time.monotonic(), self.count_leaders()

    def count_leaders(self) -> int:
        logs = (self.cluster.logs / f"{name}.log" for name in self.cluster.mdss)
        return sum(log.read_bytes().count(b"serving trainfs-") for log in logs)

    def await_new_sessions(self) -> None:
        """Makes a synchronous change on each MDT. The first can still go to the old session."""
        for top in self.crew.tops:
            for statuses in ((0, 1), (0,)):
                execute("chmod", "+t", self.mount / top, statuses=statuses)
        self.eviction.noticed = time.monotonic()

    def check(self) -> None:
        judged = self.crew.each(lambda member: (member, member.judge(self.eviction)))
        self.losses = {member: losses for member, losses in judged if losses}
        self.is_complete = bool(self.losses)
        self.run.counts["evictions-with-loss" if self.losses else "evictions-without-loss"] += 1
        paths, unreported = set(), []
        for member, losses in judged:
            calls = member.calls()
            paths.update(f"{member.path}/{lost.path}" for lost in losses)
            unreported += [f"{member.path}/{lost.path}" for lost in losses if not oracle.is_reported(calls, lost)]
            self.count(member, calls, losses)
        self.say(f"{len(paths)} paths have lost changes; {len(unreported)} changes are unreported")
        self.crew.await_log(paths)
        self.check_rival_renames()
        if unreported:
            self.check_unmount_fails(unreported[0])
        self.crew.each(lambda member: member.visit(JOB_MOUNT, "use"))

    def count(self, member: Member, calls: list[Call], losses: list[Call]) -> None:
        for lost in losses:
            other = "lost-writes" if lost.verb == "write" else "lost-attributes"
            self.run.counts["lost-entries" if lost.verb in oracle.ENTRY_CHANGES else other] += 1
        failed = [call.verb for call in calls if call.error == "EIO"]
        self.run.counts["failed-calls"] += len(failed)
        self.run.counts["refused-renames"] += failed.count("rename")
        self.run.counts["locks-taken-twice"] += len(member.rival_locks)

    def check_rival_renames(self) -> None:
        """The MDS guards the directories that the client has held or announced, until the client's own rename."""
        for member, losses in self.losses.items():
            renamed = {call.path for call in member.calls() if call.verb == "rename"}
            left = [lost for lost in losses if lost.path.split("/")[0] not in renamed]
            if member.visit(RIVAL_MOUNT, "move"):
                self.run.counts["refused-rival-renames"] += 1
            elif left and self.count_leaders() == self.leaders_before:
                raise Failure(f"{RIVAL_MOUNT} has renamed {member.path} without an error, although {left[0]} is lost")

    def check_unmount_fails(self, path: str) -> None:
        with self.cluster.ending(JOB_MOUNT):
            if "lost: " not in (self.unmount() or ""):
                raise Failure(f"umount has listed no loss, although no call has reported that of {path}")
            self.cluster.await_exit(JOB_MOUNT)
        self.cluster.start(JOB_MOUNT)
        self.run.counts["refused-unmounts"] += 1


class StallClient(EvictionFault):
    """The client stops for longer than its lease, while another node wants its directories and lock files."""

    def strike(self) -> None:
        pid = self.cluster.pid(JOB_MOUNT)
        with self.filling_queues():
            for member in self.crew.members:  # The jobs that go on have a call in flight at the stall.
                if member.style != "stream" and self.random.random() < 0.5:
                    member.order(self.random.choice((Order.REST, Order.REST, Order.QUIT)))
            time.sleep(0.05 * TIME_FACTOR)
            self.begin_eviction()
            with self.cluster.frozen(*self.cluster.osts):
                time.sleep(0.05 * TIME_FACTOR)
                os.kill(pid, signal.SIGSTOP)
        self.say("the client has stopped")
        self.crew.each(Member.contest_locks)
        self.eviction.done = time.monotonic()
        self.crew.order(self.random.choice((Order.FINISH, Order.REST)))
        os.kill(pid, signal.SIGCONT)
        self.await_new_sessions()
        self.crew.order(Order.FINISH)


class EvictClient(EvictionFault):
    """An operator evicts a client that keeps running."""

    def strike(self) -> None:
        self.crew.advance(self.random.choice((Order.QUEUE, Order.WORK)), 30)
        old = self.sessions_of(JOB_MOUNT)
        self.begin_eviction()
        with ThreadPoolExecutor(1) as pool:
            command = pool.submit(self.evict, old)
            wait_until_none(lambda: old & self.sessions_of(JOB_MOUNT) and not command.done() and "no eviction begins")
            self.crew.order(Order.REST)
            command.result()
        self.eviction.done = time.monotonic()
        self.await_new_sessions()
        self.crew.each(Member.contest_locks)
        self.crew.order(Order.FINISH)


class UnmountFault(JobFault):
    """It counts as completed only if the jobs have ended without an MDS, so that their changes were unsent."""

    @contextlib.contextmanager
    def ending_jobs(self) -> Iterator[None]:
        """No MDS runs in this context. One job that needs an MDS would delay the unmount, so only two last so long."""
        last = self.random.sample([member for member in self.crew.members if member.style != "stream"], 2)
        for member in set(self.crew.members) - set(last):
            member.order(Order.QUIT)
            member.await_end()
        with self.filling_queues():
            self.crew.order(Order.QUIT)
            yield
            if waiting := self.crew.waiting():
                self.say(f"waiting for an MDS: {'; '.join(waiting)}")
                self.is_complete = False


class Unmount(UnmountFault):
    """The jobs end while no MDS responds. The node loses power as soon as umount has succeeded."""

    def strike(self) -> None:
        if "busy" not in (self.unmount() or ""):
            raise Failure("umount has not found the mount busy")
        time.sleep(QUEUEING_RESUMES_SECONDS)
        client = os.pidfd_open(self.cluster.pid(JOB_MOUNT))
        with self.cluster.ending(JOB_MOUNT), ThreadPoolExecutor(1) as pool:
            with self.ending_jobs():
                ended, unmounted = pool.submit(self.crew.await_end), pool.submit(self.unmount_and_stop, client)
                time.sleep(self.random.uniform(2, 4) * TIME_FACTOR)
            ended.result()
            unmounted.result()
        os.close(client)
        self.cluster.start(JOB_MOUNT)

    def unmount_and_stop(self, client: int) -> None:
        if message := self.unmount("--no-canonicalize"):  # Otherwise its stat waits for the MDS.
            raise Failure(message)
        with contextlib.suppress(ProcessLookupError):
            signal.pidfd_send_signal(client, signal.SIGSTOP)


class LazyUnmount(UnmountFault):
    """The jobs go on in the detached mount, and end while no MDS responds. The client must wait for one."""

    def strike(self) -> None:
        with self.cluster.ending(JOB_MOUNT):
            if message := self.unmount("--lazy"):
                raise Failure(message)
            with self.ending_jobs():
                time.sleep(self.random.choice((2, 1.5 * CLIENT_LEASE_SECONDS)))
            if status := self.cluster.await_exit(JOB_MOUNT):
                raise Failure(f"{JOB_MOUNT} has exited with status {status} after a lazy unmount")
        self.cluster.start(JOB_MOUNT)


class MdtOutage(JobFault):
    """MDT1 has no reachable replica. Jobs on MDT0 finish meanwhile, and two mounts list and rename their trees."""

    needs = ("jobs", "network")
    mdts_min = 2
    mdss_min = 3  # A single replica would go on, and evict its clients.
    victim = None

    def strike(self) -> None:
        seconds = self.random.choice((CLIENT_LEASE_SECONDS,) * 3 + (RECALL_SECONDS,)) + 5
        elsewhere = [member for member in self.crew.members if member.mdt == 0]
        self.crew.advance(Order.QUEUE, 30)
        with self.cluster.network.without_mdt(1):
            self.say(f"MDT1 is down for at least {seconds} s")
            end = time.monotonic() + seconds
            time.sleep(0.3)
            self.crew.order(Order.FINISH)
            for member in elsewhere:
                member.await_end()
                member.judge(self.eviction)
            time.sleep(max(0, end - time.monotonic()))
            for mount in (JOB_MOUNT, RIVAL_MOUNT):
                if failed := self.random.choice(elsewhere).visit(mount, "use"):
                    raise Failure(f"EIO on {mount} from {' '.join(failed)}")
        self.say("MDT1 is back")
