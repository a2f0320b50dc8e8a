"""One seed. Workers make the load, threads perform actions and faults, and the main thread watches for failures."""

import contextlib
import itertools
import math
import multiprocessing
import os
import threading
import time
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from tree_view import USER

from . import final_checks, machine, slots
from .actions import Action, ClusterAction, FileAction, Incomplete
from .base import TIMEOUT_SECONDS, CommandFailed, Failure, execute, timestamp, wait_until_none
from .bucket import shards, store
from .bucket.actions import Refresh, Transfer
from .bucket.job import Job
from .bucket.linked import Linked
from .bucket.settings import Reconfiguration
from .caching.warm_tree import WarmTree
from .clients import JOB_MOUNT, RIVAL_MOUNT, Client, Mount
from .cluster import RACKS, Cluster
from .faults import Fault
from .parity import EncodedFiles, ParityAction
from .private_actions import PrivateAction
from .trash_actions import TrashAction
from .trees import Dataset, Tree
from .worker import Worker

TREES = 2
TREE_LAYOUTS = ("-c 2 -S 64K", "-c 3 -S 256K", "-E 64K -L mdt -E -1 -c 2 -S 64K", "-E 128K -S 64K -E -1 -c -1 -S 128K")
AFTERMATH_SECONDS = 15  # Leases, and the moves of a dead client, outlast a fault by this much.


class Run:
    def __init__(self, plan, directory, verbose):
        self.plan, self.verbose = plan, verbose
        self.dir = Path("/run", directory.name)  # in the run's own /run, where every user can reach the mounts
        self.cluster = Cluster(self.dir, directory, plan)
        self.clients = [kind(self.cluster) for kind in plan.enabled(Client)]
        self.mounts = [client for client in self.clients if isinstance(client, Mount)]
        self.workers, self.trees, self.dataset, self.versions = [], [], None, None
        self.copies = {}  # the manifests of snapshots and clones, by path in the file system
        self.encoded = EncodedFiles(self)
        self.backups = None  # the seed's Backups, from the first one on
        self.bucket = store.Bucket(self.cluster) if plan.needs("bucket") else None
        self.linked, self.linked_backups = None, None  # the worker in the linked directory, and its Backups
        self.bucket_job = None  # the worker that exports checkpoints
        self.linked_copies = {}  # as `copies`, with the digests that each file can have
        self.refreshing, self.refresh_has_failed = threading.Lock(), False
        self.counts, self.numbers = Counter(), itertools.count()
        self.events = (directory / "events").open("w", buffering=1)
        self.errors = []  # of threads
        self.building = None  # the mount on which a private tree is being built or removed
        self.excused = []  # for each period in which clients may fail: its start, its end, and the reasons by client
        self.claimed, self.claims_changed = set(), threading.Condition()
        self.unsynced_writes = threading.Lock()  # An action holds it until it has synced what it writes.
        self.load_ends, self.last_event = math.inf, 0
        self.disturbed_until = multiprocessing.RawValue("d", 0)  # Workers read it too.
        self.restarting_until = multiprocessing.RawValue("d", 0)  # likewise, for restart-client

    def perform(self):
        """Returns how often each kind has completed."""
        self._set_up()
        script = self._spawn(self._load_and_check)
        while True:
            script.join(0.5)
            is_done = not script.is_alive()
            self.cluster.check_daemons()
            for worker in self.workers:
                worker.check()
            if self.errors:
                raise self.errors[0]
            if is_done:
                return self.counts
            if time.monotonic() > max(self.last_event, self.load_ends) + 3 * TIMEOUT_SECONDS:
                raise Failure("an action, a fault or a final check hangs")

    def destroy(self):
        self.errors.append(Failure("the run has ended"))
        for worker in self.workers:
            worker.process.kill()
        self.cluster.destroy()
        if self.bucket:
            self.bucket.stop()

    def say(self, text):
        line = f"{timestamp()} {text}\n"
        self.events.write(line)
        self.last_event = time.monotonic()
        if self.verbose:
            print(line, end="", flush=True)

    def call_workers(self, method, *arguments):
        return [worker.call(method, *arguments) for worker in self.workers]

    @contextlib.contextmanager
    def allowing_errors(self, errors):
        """`errors` has a list of names such as "EIO" for each client that may fail."""
        self.call_workers("allow_errors", errors)
        with self.excusing(errors):
            yield
        self.call_workers("allow_errors", {})

    @contextlib.contextmanager
    def excusing(self, reasons):
        """Records the period for `excuses`."""
        self.excused.append(period := [time.monotonic(), math.inf, reasons])
        yield
        period[1] = time.monotonic()

    def excuses(self, name, began, ended=math.inf):
        """The errors that a client was allowed at some time in this period, and MOUNT_KILLED if it was killed."""
        overlapping = (reasons for start, end, reasons in self.excused if start <= ended and began <= end)
        return {reason for reasons in overlapping for reason in reasons.get(name, ())}

    @contextlib.contextmanager
    def claim(self, names, random):
        """Chooses one of the nodes, and keeps other actions and faults away from it."""
        names = random.sample(names, len(names))
        with self.claims_changed:
            name = self.claims_changed.wait_for(lambda: next((n for n in names if n not in self.claimed), None))
            self.claimed.add(name)
        try:
            yield name
        finally:
            with self.claims_changed:
                self.claimed.remove(name)
                self.claims_changed.notify_all()

    def claim_mount(self, random):
        """Prefers the mount that has queued changes."""
        building = self.building
        names = [building] if building and random.random() < 0.7 else [mount.name for mount in self.mounts]
        return self.claim(names, random)

    def disturbed_since(self, moment):
        return moment < self.disturbed_until.value

    def _set_up(self):
        self.say(f"seed {self.plan.seed}: {self.plan}")
        if self.bucket:
            store.install(self.cluster.logs)
        machine.isolate(self.cluster.logs)
        machine.mount_tmpfs(self.dir)
        machine.publish_program("tfs", self.dir / "bin")
        if self.plan.needs("unmounts"):
            machine.install_unmount_helper(self.dir / "sbin")
        os.environ.update(TMPDIR=str(self.dir), RESTIC_CACHE_DIR=str(self.dir / "restic-cache"))
        self.cluster.create()
        for_jobs = [Mount(self.cluster, name) for name in (JOB_MOUNT, RIVAL_MOUNT) if self.plan.needs("jobs")]
        self.cluster.mount(self.mounts + for_jobs)
        random = self.plan.random("set-up")
        self._configure(random)
        if self.bucket:
            self.bucket.start()
        os.setgroups([])
        os.umask(0)
        self._create_directories(random)
        self.trees = [Worker(Tree(f"tree{index}", self)) for index in range(TREES)]
        self.dataset = Worker(Dataset("dataset", self))
        writers = itertools.cycle(random.sample(self.mounts, len(self.mounts)))
        users = [Worker(slots.SlotUser(number, next(writers), self)) for number in range(slots.WRITERS)]
        self.workers = [*self.trees, self.dataset, *users, Worker(WarmTree("warm", self))]
        if self.bucket:
            self.linked, self.bucket_job = Worker(Linked(self)), Worker(Job(self))
            self.workers += self.linked, self.bucket_job
        if self.plan.enabled(shards.DownloadFault):
            shards.link(self)
        os.umask(0o022)

    def _configure(self, random):
        top, mdts = self.mounts[0].path, self.plan.mdts
        wait_until_none(lambda: execute("tfs", "mdts", top).count(" ACTIVE") < mdts and "an MDT has not registered")
        self.cluster.tfs("set_param", f"rebuild-after={random.choice((3, 10))}")
        if self.plan.needs("pools"):
            for pool, racks in (("fast", (0, 1)), ("slow", (1, 2))):
                indices = (index for index in range(self.plan.osts) if index % RACKS in racks)
                execute("tfs", "pool", "new", pool, top)
                execute("tfs", "pool", "add", pool, *(f"OST{index:04x}" for index in indices), top)
        self.cluster.await_health()

    def _create_directories(self, random):
        """One tree and the dataset keep the default layout."""
        top = self.mounts[0].path
        for index, other in enumerate(random.sample(("dataset", slots.DIRECTORY), TREES)):
            execute("tfs", "mkdir", "-i", index % self.plan.mdts, "-m", "777", top / f"tree{index}", top / other)
        execute("tfs", "mkdir", "-i", self.plan.seed % self.plan.mdts, "-m", "777", top / "warm")
        for name in (f"tree{random.randrange(TREES)}", slots.DIRECTORY):
            layout = random.choice(TREE_LAYOUTS)
            self.say(f"{name} has the layout {layout}")
            execute("tfs", "setstripe", *layout.split(), top / name)
        for name in (slots.FILE, slots.OVERLAPS):
            (top / slots.DIRECTORY / name).touch()
            os.chown(top / slots.DIRECTORY / name, USER, USER)
        self.versions = slots.Versions(top / slots.DIRECTORY / slots.FILE)

    def _spawn(self, function, *arguments):
        def guarded():
            try:
                function(*arguments)
            except Exception as error:
                self.errors.append(error)

        thread = threading.Thread(target=guarded, daemon=True)
        thread.start()
        return thread

    def _load_and_check(self):
        self.call_workers("completed")
        self.call_workers("pause", -1)
        self.say("the load begins")
        self.load_ends = time.monotonic() + self.plan.seconds
        families = FileAction, ClusterAction, PrivateAction, TrashAction, ParityAction
        families += Transfer, Refresh, Reconfiguration
        threads = [self._spawn(self._act, family) for family in families]
        self._inject_faults()
        for thread in threads:
            thread.join()
        time.sleep(max(0, self.load_ends - time.monotonic()))
        wait_until_none(self._missing_steps)
        if self.errors:
            return
        self.say(f"the load ends; sockets with kernel TLS: {machine.kernel_tls_sockets()}")
        self.call_workers("pause", 1)
        self.call_workers("finish")
        self.counts = sum(self.call_workers("completed"), self.counts)
        for check in final_checks.ALL:
            self.say(f"final check: {check.__name__.replace('_', ' ')}")
            check(self)
        self.say("clean")

    def _missing_steps(self):
        counts = sum(self.call_workers("completed"), self.counts)
        missing = [kind.name for kind in self.plan.required if not counts[kind.name]]
        return missing and f"these have never completed: {' '.join(missing)}"

    def _schedule(self, family, random, longest_rest_seconds):
        """Yields the kinds in shuffled rounds, those that are due first. When the time is over, only they are left."""
        kinds, overtime_attempts = self.plan.enabled(family), Counter()
        while kinds:
            random.shuffle(kinds)
            for kind in sorted(kinds, key=lambda kind: not self.is_due(kind)):
                rest = random.uniform(0, min(longest_rest_seconds, self.plan.seconds / 10))
                time.sleep(max(0, min(rest, self.load_ends - time.monotonic())))
                if self.errors:
                    return
                if time.monotonic() < self.load_ends:
                    yield kind
                elif not self.is_due(kind):
                    kinds.remove(kind)
                elif overtime_attempts[kind] < TIMEOUT_SECONDS // 10:
                    time.sleep(overtime_attempts[kind])
                    overtime_attempts[kind] += 1
                    yield kind
                else:
                    raise Failure(f"{kind.name} never completes: the count of {' and '.join(self._lacking(kind))} is 0")

    def _lacking(self, kind):
        names = (kind.name, *kind.outcomes) if kind in self.plan.required else kind.outcomes
        return [name for name in names if not self.counts[name]]

    def is_due(self, kind):
        return bool(self._lacking(kind))

    def _occur(self, kind, seed):
        event, began = kind(self, self.plan.random(seed)), time.monotonic()
        try:
            event.perform()
        except Incomplete:
            event.say("incomplete")
        except CommandFailed as failure:
            if not (isinstance(event, Action) and self.disturbed_since(began)):
                raise
            event.say(f"failed during a fault: {failure}")
        else:
            event.say("completed")
            self.counts[kind.name] += 1

    def _act(self, family):
        random = self.plan.random(family.name)
        for kind in self._schedule(family, random, family.longest_rest_seconds):
            self._occur(kind, random.random())

    def _inject_faults(self):
        """One or two faults occur at a time. The next ones often start before the cluster has healed."""
        random = self.plan.random("faults")
        companions = [kind for kind in self.plan.enabled(Fault) if not kind.alone]
        for kind in self._schedule(Fault, random, longest_rest_seconds=5):
            kinds = [kind]
            if kind.alone:
                self._heal()
            elif random.random() < 0.3:
                kinds.append(random.choice(companions))
            self.disturbed_until.value = math.inf
            with self._extending_load(kind):
                for thread in [self._spawn(self._occur, each, random.random()) for each in kinds]:
                    thread.join()
            if kind.alone or random.random() < 0.4:
                self._heal()
        self._heal()

    @contextlib.contextmanager
    def _extending_load(self, kind: type[Fault]) -> Iterator[None]:
        left = self.load_ends - time.monotonic()
        if extends := kind.extends_load and left > 0 and self.is_due(kind):
            self.load_ends += TIMEOUT_SECONDS  # The actions go on meanwhile.
        yield
        if extends:
            self.load_ends = time.monotonic() + left

    def _heal(self):
        if self.disturbed_until.value == math.inf and not self.errors:
            self.cluster.await_health()
            self.say("the cluster is healthy")
            self.disturbed_until.value = time.monotonic() + AFTERMATH_SECONDS
