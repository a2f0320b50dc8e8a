"""A workload in which all clients take turns in a linked directory, and objects change in its bucket.

The name of a file says which side changes it. actions.py exports, releases and refreshes meanwhile.
"""

import os
import time

from compared_trees import short
from tree_view import MAPPED_BYTES, USER, Refused

from ..base import Failure, execute
from ..steps import Picker, Step
from ..views import content
from ..worker import Workload
from . import store
from .linked_model import LinkedFile
from .store import digest

DIRECTORY = "linked"
FOLDERS = "near", "far", "striped"
FIXED, OURS, THEIRS, BOTH = "fixed", "ours", "theirs", "both"
NAMES = {FIXED: 1, OURS: 2, THEIRS: 2, BOTH: 3}  # in each folder
LARGE, LARGE_BYTES = "near/fixed-large", (16 << 20) + 300_000  # Its reads return before its restore ends.
PROJECT = 19_999
MISSING = Refused("ENOENT")
HELD, BRIEF = "held", "brief"  # slots


class Excused(Exception):
    """A read has failed in a way that a fault allows."""


class LinkedStep(Step):
    """`perform` takes the Linked workload, and returns whether the step has taken place."""

    needs = ("bucket",)


class ReadLinked(LinkedStep):
    share = 1
    weight = 10

    def perform(self, linked):
        linked.read(linked.file(*NAMES))
        return True


class ReadLinkedRange(LinkedStep):
    weight = 4

    def perform(self, linked):
        return self.read(linked, linked.file(FIXED, OURS), parts=1)

    def read(self, linked, file, parts):
        if not linked.open(BRIEF, file, os.O_RDONLY):
            return False
        try:
            for _ in range(parts):
                linked.read_part("pread", BRIEF, file)
        finally:
            linked.call("close", BRIEF)
        return True


class ReadLargeLinked(LinkedStep):
    """Its restore goes on beside the next steps, actions and faults."""

    weight = 0.4
    read = ReadLinkedRange.read

    def perform(self, linked):
        linked.large_opened_at = time.monotonic()
        return self.read(linked, linked.files[LARGE], parts=linked.random.randint(1, 4))


class ReadHeldLinked(LinkedStep):
    """The descriptor stays open while the file is written, exported and released."""

    weight = 6

    def perform(self, linked):
        slot = linked.client, "pread"
        if slot not in linked.held or linked.random.random() < 0.1:
            file = linked.file(FIXED, OURS)
            if not linked.open(HELD, file, os.O_RDONLY):
                return False
            linked.held[slot] = file
        linked.read_part("pread", HELD, linked.held[slot])
        return True


class LoadMappedLinked(LinkedStep):
    weight = 4

    def perform(self, linked):
        slot = linked.client, "load"
        if linked.client == "library":
            return False
        if slot not in linked.held or linked.random.random() < 0.1:
            file = linked.file(FIXED, OURS)
            if linked.known(file) is None:
                return False
            linked.call("map", HELD, file.key, os.O_RDONLY)
            linked.held[slot] = file
        file = linked.held[slot]
        size = min(len(linked.known(file)), MAPPED_BYTES)
        if size:
            offset = linked.random.randrange(size)
            linked.read_part("load", HELD, file, slice(offset, min(size, offset + linked.pick.length())))
        return size > 0


class StatLinked(LinkedStep):
    def perform(self, linked):
        file = linked.file(FIXED, OURS)
        if (data := linked.known(file)) is None:
            return False
        found = linked.call("stat", file.key)
        wanted = linked.inodes.setdefault(file.key, found.inode), len(data)
        if (found.inode, found.bytes) != wanted:
            raise Failure(f"{file.key} has the inode and size {found.inode, found.bytes}, should have {wanted}")
        return True


def overwritten(data, offset, new):
    return data[:offset].ljust(offset, b"\0") + new + data[offset + len(new) :]


class WriteLinked(LinkedStep):
    share = 1

    def perform(self, linked):
        tag, length, offset = linked.pick.tag(), linked.pick.length(), linked.pick.offset()
        call = "pwrite", BRIEF, tag, length, offset
        return linked.change(os.O_RDWR, call, lambda data: overwritten(data, offset, content(tag, length)))


class AppendLinked(LinkedStep):
    def perform(self, linked):
        tag, length = linked.pick.tag(), linked.random.randint(1, 20_000)
        call = "write", BRIEF, tag, length
        return linked.change(os.O_WRONLY | os.O_APPEND, call, lambda data: data + content(tag, length))


class TruncateLinked(LinkedStep):
    weight = 1

    def perform(self, linked):
        size = linked.pick.offset()
        return linked.change(os.O_WRONLY, ("ftruncate", BRIEF, size), lambda data: data[:size].ljust(size, b"\0"))


class RewriteLinked(LinkedStep):
    """It also creates the files that have no object yet."""

    weight = 1

    def perform(self, linked):
        tag, length = linked.pick.tag(), linked.pick.length()
        call = "pwrite", BRIEF, tag, length, 0
        return linked.change(os.O_WRONLY | os.O_CREAT | os.O_TRUNC, call, lambda _: content(tag, length))


class ReplaceObject(LinkedStep):
    weight = 1.5

    def perform(self, linked):
        linked.put(linked.file(THEIRS, THEIRS, BOTH), linked.new_object())
        return True


class DeleteObject(LinkedStep):
    weight = 0.5

    def perform(self, linked):
        file = linked.file(THEIRS, THEIRS, BOTH)
        if exists := file.puts[-1] is not None:
            linked.put(file, None)
        return exists


class Linked(Workload):
    rest_seconds = 0.05

    def __init__(self, run):
        super().__init__(DIRECTORY, run)
        self.clients, self.bucket = {client.name: client for client in run.clients}, run.bucket
        self.objects = store.Prefix(store.NAME)
        self.steps = [kind() for kind in run.plan.enabled(LinkedStep)]
        self.pick = Picker(self.random, with_set_id=False)
        self.client, self.views = None, {}
        self.disturbed_since, self.restarting_until = run.disturbed_since, run.restarting_until
        self.large_opened_at = None  # in this step
        self.held = {}  # the file, by client and kind of read
        self.unsynced = set()  # clients and files
        self.inodes = {}  # by key
        self.files = {key: LinkedFile(key, data, self.objects) for key, data in self._first_objects()}
        self._link(run)

    def _first_objects(self):
        yield LARGE, self.random.randbytes(LARGE_BYTES)
        for folder in FOLDERS:
            yield f"{folder}/{OURS}-new", None
            for side, count in NAMES.items():
                for number in range(count):
                    yield f"{folder}/{side}{number}", self.new_object()

    def _link(self, run):
        """The directory belongs to the user with the restricted key, and has a project quota."""
        top, objects = run.mounts[0].path / DIRECTORY, run.dir / "first-objects"
        execute("tfs", "mkdir", "-i", self.random.randrange(run.plan.mdts), "-m", "777", top)
        execute("tfs", "project", "-s", "-p", PROJECT, top)
        execute("tfs", "setquota", "-p", PROJECT, "-B", "4G", top)
        placements = ("-i", 0), ("-i", run.plan.mdts - 1), ("-c", run.plan.mdts)
        for folder, placement in zip(FOLDERS, placements, strict=True):
            execute("tfs", "mkdir", *placement, "-m", "777", top / folder)
            (objects / folder).mkdir(parents=True)
        execute("chown", "-R", f"{USER}:{USER}", top)
        for key, file in self.files.items():
            if file.puts[0] is not None:
                (objects / key).write_bytes(file.puts[0])
        self.objects.put_tree(objects)
        execute("tfs", "bucket", "link", "--merge", top, store.NAME)

    def begin(self):
        super().begin()
        self.views = {name: client.view(self.name) for name, client in self.clients.items()}

    def new_object(self):
        """No two are equal, and no write can make one from another."""
        tag = self.pick.tag()
        return b"object %07d\n" % tag + content(tag, self.pick.length())

    def file(self, *sides):
        side = self.random.choice(sides)
        return self.files[self.random.choice([key for key in self.files if f"/{side}" in key and key != LARGE])]

    def known(self, file):
        """The data of a file whose object only exports change."""
        (data,) = {state.data for state in file.states}
        return data

    def step(self):
        self.client = self.random.choice(list(self.clients))
        weights = [step.weight if self.counts[step.name] else 10 for step in self.steps]
        (step,) = self.random.choices(self.steps, weights)
        try:
            if self.client != self.absent and step.perform(self):
                self.counts[step.name] += 1
        except Excused:
            self.note("-- allowed")
            self._drop_handles(self.client)
        self.large_opened_at = None

    def call(self, *call, allowed=()):
        self.note(f"{self.client} {call[0]}{short(call[1:])}")
        found = self.views[self.client].do(call)
        if isinstance(found, Refused) and found not in allowed:
            errors = self.allowed_errors.get(self.client, ())
            if found.error in errors or (errors and call[0] == "load" and found.error == "EFAULT"):
                raise Excused
            if found.error == "EIO" and self._may_fail_early_reads():
                raise Excused
            raise Failure(f"{call[0]}{short(call[1:])} by {self.client} returned {found}")
        return found

    def _may_fail_early_reads(self) -> bool:
        """Their handle fails if the restore fails, or if the client restarts and a fault repeats the download."""
        if (began := self.large_opened_at) is None:
            return False
        return bool(self.allowed_errors) or (began < self.restarting_until.value and self.disturbed_since(began))

    def open(self, slot, file, flags):
        """Returns whether the file exists."""
        if is_missing := self.call("open", slot, file.key, flags, 0o666, allowed=[MISSING]) == MISSING:
            file.see(None, self.client)
        return not is_missing

    def read(self, file):
        found = self.call("read_file", file.key, allowed=[MISSING])
        file.see(None if found == MISSING else found, self.client)

    def read_part(self, verb, slot, file, part=None):
        if not part:
            offset = self.random.randrange(len(self.known(file)) + 1)
            part = slice(offset, offset + self.pick.length())
        length = part.stop - part.start
        self.note(f"-- {slot} is {file.key}")
        found = self.call(verb, slot, *((part.start, length) if verb == "load" else (length, part.start)))
        if self.client in self.allowed_errors and found and len(found) < length:  # An error can cut it short.
            part = slice(part.start, part.start + len(found))
        file.see(found, self.client, part)

    def change(self, flags, call, function):
        """The pauses let exports, releases and refreshes come between the calls. No change meets an allowed error."""
        file = self.file(OURS, OURS, BOTH)
        if self.client in self.allowed_errors or not hasattr(self.views[self.client], call[0]):
            return False
        if not self.open(BRIEF, file, flags):
            return False
        for each in (call, ("fsync", BRIEF)) if self.random.random() < 0.5 else (call,):
            time.sleep(self.random.choice((0, 0, 0.02, 0.1)))
            self.call(*each)
        self.call("close", BRIEF)
        self.unsynced.add((self.client, file.key))
        file.change(function, creates=bool(flags & os.O_CREAT))
        if len(file.states) > 1:
            self.read(file)
        file.allow_export()
        return True

    def put(self, file, data):
        self.note(f"the bucket gets put {len(file.puts)} of {file.key}: {short(data)}")
        file.put(data)

    def sync(self):
        while self.unsynced:
            self.client, key = self.unsynced.pop()
            self.call("sync_path", key, allowed=[MISSING])

    def leave(self, name):
        self.sync()
        super().leave(name)

    def rejoin(self):
        self._drop_handles(self.absent)
        self.views[self.absent].end()
        self.views[self.absent] = self.clients[self.absent].view(self.name)
        super().rejoin()

    def _drop_handles(self, client):
        self.views[client].abandon()
        self.held = {slot: file for slot, file in self.held.items() if slot[0] != client}

    def count_puts(self):
        return {key: len(file.puts) for key, file in self.files.items()}

    def refreshed(self, puts):
        for key, file in self.files.items():
            file.refreshed(puts[key])

    def describe(self):
        """The digests that each file of a copy can have. It reads nothing, so released files stay released."""
        return {key: {digest(state.data) for state in file.possible()} for key, file in self.files.items()}

    def check_bucket(self, found):
        """`found` has the digest of each file, after an export and a refresh."""
        if unexpected := (found.keys() | self.objects.current_keys()) - self.files.keys():
            raise Failure(f"unexpected files or objects: {' '.join(unexpected)}")
        if (deletions := int(self.bucket.call("s3_count", "delete"))) != 0:
            raise Failure(f"the agents have sent {deletions} requests to delete an object")
        for key, file in self.files.items():
            file.check_history()
            file.check_equal(found.get(key))

    def finish(self):
        self.sync()
        for client in self.clients:
            self.client = client
            for file in self.files.values():
                self.read(file)
        for view in self.views.values():
            view.end()
        super().finish()
