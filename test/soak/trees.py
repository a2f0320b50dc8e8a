"""Workloads in which all clients take turns in one directory tree.

Each call is also made in a directory on tmpfs, so Linux itself is the model. There is one call at a time, so each has
exactly one correct result.
"""

import contextlib
import os
import shutil
from collections.abc import Iterable
from typing import Any

from compared_trees import STALE, short
from tree_view import RENAME_EXCHANGE, Attributes, Refused, want_mdt_for

from . import manifest, steps
from .base import Failure
from .worker import Workload

ROOT_CLIENT = "default-mount"
MOVE_ATTEMPTS = 10


def difference(wanted, found):
    if type(wanted) is type(found) is tuple and wanted[0] != found[0]:
        wanted, found = wanted[0], found[0]
    if isinstance(wanted, bytes) and isinstance(found, bytes):
        common = min(len(wanted), len(found))
        at = next((at for at in range(common) if wanted[at] != found[at]), common)
        return (
            f"{len(found)} bytes, should be {len(wanted)}; "
            f"from byte {at} on {found[at : at + 32]}, should be {wanted[at : at + 32]}"
        )
    if isinstance(wanted, Attributes) and isinstance(found, Attributes):
        fields = zip(Attributes._fields, found, wanted, strict=True)
        return "; ".join(f"{name} {value}, should be {right}" for name, value, right in fields if value != right)
    return f"{short(found)}, should be {short(wanted)}"


def is_short_write(call, wanted, found):
    is_write = call[0] in ("write", "pwrite", "shared_pwrite", "write_file", "copy")
    # `write` returns its length together with the file position.
    return is_write and type(found) is type(wanted) and not isinstance(found, Refused) and found < wanted


class Spoiled(Exception):
    """A call has failed in a way that is allowed, and may have been carried out in part."""


class Tree(Workload):
    family = steps.TreeStep

    def __init__(self, name, run):
        super().__init__(name, run)
        self.clients = {client.name: client for client in run.clients}
        self.top, self.model = self.clients[ROOT_CLIENT].path / name, run.dir / "model" / name
        self.steps = [kind() for kind in run.plan.enabled(self.family)]
        self.required, self.mdts = run.plan.required, run.plan.mdts
        # With a single-user key, the MDS clears set-ID bits earlier than Linux does; see docs/users/posix.md.
        self.pick = steps.Picker(self.random, with_set_id="user-mount" not in self.clients)
        self.client = ROOT_CLIENT
        self.views, self.models = {}, {}  # by the name of a client
        self.inodes = {}  # by the inode number in the model
        self.is_spoiled = False
        self.untouched = []  # the files of a spoiled tree that must still equal the model
        self.abandoned = set()  # the model's inodes of directories that a client may have held when its session ended

    def begin(self):
        super().begin()
        self.model.mkdir(parents=True)
        for name in self.clients:
            self._connect(name)
        self.populate()

    def _connect(self, name):
        client = self.clients[name]
        self.views[name], self.models[name] = client.view(self.name), client.model_view(self.model)

    def populate(self):
        for number, path in enumerate(steps.DIRECTORIES):
            want_mdt_for(self.top / path, number % self.mdts)
            for top in (self.top, self.model):
                (top / path).mkdir()
        for client in self.clients:
            for handle, path in enumerate(steps.FILES[: steps.HANDLES]):
                self.perform(client, ("open", handle, path, os.O_RDWR | os.O_CREAT, 0o666))
            if client != "library" and any(isinstance(step, steps.Map) for step in self.steps):
                self.perform(client, ("map", 0, self.pick.path(), os.O_RDWR))

    def step(self):
        if self.is_spoiled:
            self._start_again()
            return
        if self.random.random() < 0.6:
            self.client = self.random.choice(list(self.clients))
        (step,) = self.random.choices(self.steps, [self._weight(step) for step in self.steps])
        calls = step.calls(self.pick)
        if self.client == self.absent or not all(hasattr(self.views[self.client], call[0]) for call in calls):
            return
        perform = self._perform_and_sync if self.client in self.allowed_errors else self.perform
        try:
            outcomes = [perform(self.client, call) for call in calls]
        except Spoiled:
            self.is_spoiled = True
            return
        if not isinstance(outcomes[-1], Refused):
            self.counts.update((step.name, self.client))

    def _weight(self, step):
        """Rare steps are frequent until they have completed once, so that a slow or short run has them too."""
        return step.weight if self.counts[step.name] else max(step.weight, 20 if type(step) in self.required else 3)

    def perform(self, client, call):
        moved = self._directories(call[1 : 3 if call[3] == RENAME_EXCHANGE else 2]) if call[0] == "rename" else set()
        wanted = self.models[client].do(call)
        refusal = f" -> {wanted.error}" if isinstance(wanted, Refused) else ""
        self.note(f"{client} {call[0]}{short(call[1:])}{refusal}{self._subject(client, call)}")
        found = self._do(client, call)
        if found == Refused("EIO") and moved & self.abandoned and client not in self.allowed_errors:
            self.note("-- allowed once: EIO")  # See "Renames by other clients" in docs/design/async-dirops.md.
            self.abandoned -= moved
            found = self._do(client, call)
        elif moved & self.abandoned:  # It can have new ancestors now.
            self.abandoned |= self._directories(filter(None, map(os.path.dirname, call[1:3])))
        if isinstance(wanted, Attributes) and isinstance(found, Attributes):
            inode = self.inodes.setdefault(wanted.inode, found.inode)
            wanted = wanted._replace(inode=inode, mtime=found.mtime, ctime=found.ctime)
        if found != wanted:
            self._judge(client, call, wanted, found)
        return wanted

    def _do(self, client: str, call: tuple[Any, ...]) -> Any:
        found = self.views[client].do(call)
        if found == STALE and call[0] == "rename":  # See "Races between clients" in docs/users/posix.md.
            self.note("-- allowed once: ESTALE")
            for path in call[1:3]:
                self._move_cached_entry(client, path)
            found = self.views[client].do(call)
        return found

    def _move_cached_entry(self, client: str, path: str) -> None:
        """The kernel cannot move it while another workload renames across directories on that mount."""
        for _ in range(MOVE_ATTEMPTS):
            if self.views[client].do(("lstat", path)) != STALE:
                return
            self.note(f"-- lstat({path!r}) -> ESTALE")

    def _directories(self, paths: Iterable[str]) -> set[int]:
        return {(self.model / path).lstat().st_ino for path in paths if (self.model / path).is_dir()}

    def _subject(self, client, call):
        model = self.models[client]
        with contextlib.suppress(OSError, LookupError):
            file = call[2 if call[0] == "copy" else 1]
            if isinstance(file, int):
                file = model.maps[file].fd if call[0] in ("map", "unmap", "load", "store") else model.handles[file]
            return f" [file {os.stat(file).st_ino}]"
        return ""

    def _judge(self, client, call, wanted, found):
        errors = self.allowed_errors.get(client)
        if errors and (found.error in errors if isinstance(found, Refused) else is_short_write(call, wanted, found)):
            self.note(f"-- allowed: {found}")
            raise Spoiled
        raise Failure(f"{call[0]}{short(call[1:])} by {client} returned {difference(wanted, found)}")

    def _perform_and_sync(self, client, call):
        """If the call fails, the paths that it was not meant to change must still be right."""
        before = self._versions()
        try:
            outcome = self.perform(client, call)
            self.perform(client, ("sync_handles",))
        except Spoiled:
            if call[0] != "store":  # which leaves the times on tmpfs as they are
                self.untouched = [path for path, _ in before.items() & self._versions().items()]
            raise
        return outcome

    def _versions(self):
        statuses = {path: os.lstat(self.model / path) for path in self._paths() if (self.model / path).is_file()}
        return {path: (status.st_ctime_ns, status.st_size) for path, status in statuses.items()}

    def _paths(self):
        paths = (path for path in self.model.rglob("*") if not path.is_symlink() and path.name != steps.SPARSE)
        return sorted(str(path.relative_to(self.model)) for path in paths)

    def _start_again(self):
        if self.allowed_errors or self.absent:
            return
        while self.untouched:
            self.perform(ROOT_CLIENT, ("read_file", self.untouched.pop()))
        self.note("-- starting again with new files")
        for view in (*self.views.values(), *self.models.values()):
            view.abandon()
        for path in (*self.top.iterdir(), *self.model.iterdir()):
            (shutil.rmtree if path.is_dir() else os.unlink)(path)
        self.is_spoiled = False
        self.populate()

    def allow_errors(self, errors):
        super().allow_errors(errors)
        if self.is_spoiled:
            self._start_again()

    def sync(self):
        for client in self.clients if not self.is_spoiled else ():
            self.perform(client, ("sync_handles",))

    def sync_closed_files(self):
        """A client cannot sync its writes to a file that it has closed and that has no name, so these files go."""
        if self.is_spoiled:
            self._start_again()
        for client, model in self.models.items():
            for call, descriptors in (
                ("close", dict(model.handles)),
                ("unmap", {slot: mapping.fd for slot, mapping in model.maps.items()}),
            ):
                for slot, descriptor in descriptors.items():
                    if os.fstat(descriptor).st_nlink == 0:
                        self.perform(client, (call, slot))
            self._sync_paths(client)

    def _sync_paths(self, client):
        for path in (".", *self._paths()):
            self.perform(client, ("sync_path", path))

    def leave(self, name):
        if self.is_spoiled:
            self._start_again()
        if self.clients[name].buffers:
            self.perform(name, ("sync_handles",))
            self._sync_paths(name)
        self.perform(name, ("unlock_all",))  # The model does not know when the MDS evicts the client.
        super().leave(name)

    def rejoin(self):
        for view in (self.views[self.absent], self.models[self.absent]):
            view.abandon()
            view.end()
        self._connect(self.absent)
        if self.clients[self.absent].buffers:
            self.abandoned = self._directories(self._paths())
        super().rejoin()

    def describe(self):
        """Returns what a copy of the paused tree must have, or None if that is unknown."""
        return None if self.is_spoiled else manifest.describe(self.model)

    def finish(self):
        if self.is_spoiled:
            self._start_again()
        for client in self.clients:
            for path in (".", *self._paths()):
                self.perform(client, ("list" if (self.model / path).is_dir() else "read_file", path))
        self.sync()
        for view in self.views.values():
            view.end()
        super().finish()


class Dataset(Tree):
    family = steps.DatasetStep
    rest_seconds = 0.08
    COLD_TAG = 0  # of the first contents of the logs, of which only the first and the last block ever change

    def populate(self):
        for path in (*steps.LOGS, *steps.SHARDS, steps.SPARSE):
            self.perform(ROOT_CLIENT, ("open", 0, path, os.O_WRONLY | os.O_CREAT, 0o666))
            if path in steps.LOGS:
                self.perform(ROOT_CLIENT, ("pwrite", 0, self.COLD_TAG, steps.LOG_BYTES, 0))
            else:
                self.perform(ROOT_CLIENT, ("pwrite", 0, self.pick.tag(), steps.SHARD_BYTES, 0))
            if path == steps.SPARSE:
                self.perform(ROOT_CLIENT, ("ftruncate", 0, steps.SPARSE_BYTES))
            self.perform(ROOT_CLIENT, ("fsync", 0))
            self.perform(ROOT_CLIENT, ("close", 0))

    def update_logs(self):
        for path in steps.LOGS:
            for call in steps.UpdateLog().calls(self.pick, path):
                self.perform(ROOT_CLIENT, call)
