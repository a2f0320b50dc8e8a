"""A user's directory with a project and quotas, in which root and that user run commands.

The model is a directory on tmpfs. The same shell commands change both, and `cp -a` stands for a snapshot, a clone and a
restore. Each action has a new home, because an interrupted command leaves the files in an unknown state. The snapshots
must survive that, so they join the copies that the final checks compare.
"""

import json
import os
import shutil
from pathlib import Path
from typing import NamedTuple

from tree_view import USER

from . import manifest
from .base import CommandFailed, Failure, execute, wait_until_none

FIRST_ID = 20_000  # of the projects, and of the users who have nothing but their home
EMPTY_FILES = 40
SPARE_INODES = 25  # enough for the changes and their restore, but not for another copy of the home
SPARE_BYTES = 512 << 10  # for the rounding of the usage of one tree to blocks


class Actor(NamedTuple):
    name: str
    top: Path  # the home, on the actor's mount
    prefix: tuple = ()  # of the actor's commands


class Home:
    def __init__(self, action, mount):
        """The owner works on `mount`, and root on the mount of the action."""
        self.action, self.run, self.random, self.name = action, action.run, action.random, action.label
        self.project = FIRST_ID + next(self.run.numbers)
        self.uid = USER if mount.name == "user-mount" else self.project
        # The load changes the usage of USER all the time.
        self.quotas = [("-p", self.project)] + [("-u", self.uid)] * (self.uid != USER)
        become = "setpriv", "--reuid", self.uid, "--regid", self.uid, "--clear-groups"
        environment = "env", "-u", "TRAINFS_KEY", f"PATH={self.run.dir}/bin:/usr/bin:/bin"
        self.root = Actor("root", action.mount / self.name)
        self.owner = Actor("owner", mount.path / self.name, (*become, *environment))
        self.model = self.run.dir / "model" / self.name
        self.makers = {}  # by the name of a snapshot

    def create(self):
        self.tfs(self.root, "mkdir", "-i", self.random.randrange(self.run.plan.mdts), "-m", "755", self.root.top)
        self.tfs(self.root, "project", "-s", "-p", self.project, self.root.top)
        self.model.mkdir()
        execute("chown", f"{self.uid}:{self.uid}", self.root.top, self.model)
        self.change(
            "mkdir p q many",
            self.write("big", 0, 1 << 20),
            self.write("p/a", 0, 100_000),
            self.write("p/b", 0, 5000),
            self.write("q/a", 0, 70_000),
            "ln q/a q/link",
            "ln -s ../big p/symlink",
            "touch " + " ".join(f"many/{number}" for number in range(EMPTY_FILES)),
        )

    def anyone(self):
        return self.random.choice((self.root, self.owner, self.owner))

    def tfs(self, actor, *arguments):
        return self.action.tfs(*arguments, prefix=actor.prefix, remark=f" (by {actor.name})")

    def write(self, path, offset, length):
        """Returns a shell command that writes new data and syncs it."""
        return (
            f"seq {self.random.randrange(10**6)} 9999999 | head -c {length} | dd of={path} seek={offset} bs=128K "
            "iflag=fullblock oflag=seek_bytes conv=notrunc,fsync status=none"
        )

    def change(self, *commands):
        """The owner runs the shell commands."""
        self.action.say("; ".join(commands))
        with self.run.unsynced_writes:
            for top in (self.owner.top, self.model):
                execute(*self.owner.prefix, "env", "-C", top, "sh", "-ec", "\n".join(commands))

    def change_at_random(self):
        """Each change shows in the manifest, which has no times. The names of a hard link change together."""
        changes = (
            self.write("p/a", 100_000, 2),
            "truncate -s 1000 p/a; sync p/a",
            "chmod 640 p/a",
            "chmod 750 p",
            "rm p/b",
            "rm p/symlink",
            "rm -r q",
            "rm many/0",
            "mv many/1 many/moved",
            f"mkdir p/new; {self.write('p/new/a', 0, 3000)}",
        )
        overwrite = self.write("big", self.random.randrange(1 << 20), 4096)
        self.change(overwrite, *(change for change in changes if self.random.random() < 0.6))

    def clone(self, source, target):
        self.tfs(self.owner, "clone", self.owner.top / source, self.owner.top / target)
        # This fails if the mount has just died. tfs then leaves its working directory behind, and still succeeds.
        execute(*self.owner.prefix, "sync", self.owner.top)
        execute("cp", "-a", self.model / source, self.model / target)

    def remove_all(self, actor):
        names = sorted(os.listdir(self.model))
        self.tfs(actor, "rm", "-r", *(actor.top / name for name in names))
        execute("rm", "-r", *(self.model / name for name in names))

    def snapshot(self, actor):
        """Returns the name of the new snapshot."""
        name = f"{actor.name}{next(self.run.numbers)}"
        self.tfs(actor, "snapshot", "create", actor.top, name)
        execute("cp", "-a", self.model, self._model_of(name))
        self.makers[name] = actor
        self.run.copies[self._path_of(name)] = manifest.describe(self.model)
        return name

    def delete(self, actor, name):
        del self.makers[name], self.run.copies[self._path_of(name)]
        self.tfs(actor, "snapshot", "delete", actor.top, name)

    def restore(self, actor, name, *paths, deletes=False):
        self.tfs(actor, "snapshot", "restore", *["--delete"] * deletes, actor.top, name, *paths)
        for path in paths or (".",):
            if deletes and (self.model / path).is_dir():
                shutil.rmtree(self.model / path)
            execute("cp", "-aT", "--remove-destination", self._model_of(name) / path, self.model / path)

    def limit(self):
        """Leaves the owner little more than the model uses."""
        for quota in self.quotas:
            self.tfs(self.root, "setquota", *quota, "-I", self._usage()[0] + SPARE_INODES, "-B", "64M", self.root.top)

    def check_refusal(self, actor, *arguments):
        try:
            self.tfs(actor, *arguments)
        except CommandFailed:
            return
        raise Failure(f"tfs {' '.join(map(str, arguments))} by {actor.name} has succeeded, and should have failed")

    def check_files(self):
        manifest.check(self.anyone().top, manifest.describe(self.model))

    def check_snapshots(self):
        actor = self.anyone()
        listed = json.loads(self.tfs(actor, "snapshot", "list", "--json", actor.top))
        found = sorted(each["name"] for each in listed if each["state"] == "complete")
        if found != sorted(self.makers):
            raise Failure(f"{actor.top} has the snapshots {found}, should have {sorted(self.makers)}")
        for name in self.makers:
            manifest.check(actor.top / ".snapshots" / name, self.run.copies[self._path_of(name)])

    def check_diff(self, *names):
        """Compares a snapshot with a second one, or with the home."""
        actor = self.anyone()
        lines = self.tfs(actor, "snapshot", "diff", "--json", actor.top, *names).splitlines()
        found = sorted((each["path"], each["change"]) for each in map(json.loads, lines))
        before, after = map(manifest.describe, [*map(self._model_of, names), self.model][:2])
        wanted = [
            (path, "added" if path not in before else "removed" if path not in after else "modified")
            for path in sorted(before | after)
            if before.get(path) != after.get(path)
        ]
        if found != wanted:
            raise Failure(f"the diff of {' and '.join(names)} in {actor.top} is {found}, should be {wanted}")

    def check_usage(self):
        """Waits, because a removed file counts until its last client has closed it."""
        inodes, bytes_max = self._usage()

        def problem():
            for kind, number in self.quotas:
                records = json.loads(execute("tfs", "quota", "--json", kind, number, self.root.top))
                found, found_bytes = (sum(each[unit]["used"] for each in records) for unit in ("inodes", "bytes"))
                if found not in (inodes, inodes + 1) or found_bytes > bytes_max:  # .snapshots itself may count.
                    return (
                        f"the quota {kind} {number} of {self.name} counts {found} inodes and {found_bytes} bytes, "
                        f"should count {inodes} and at most {bytes_max}"
                    )

        wait_until_none(problem)

    def _usage(self):
        """Returns the inodes, and a bound for the bytes. Root's snapshots do not count."""
        tops = [self.model, *(self._model_of(name) for name, maker in self.makers.items() if maker is self.owner)]
        statuses = (path.lstat() for top in tops for path in (top, *top.rglob("*")))
        sizes = {status.st_ino: status.st_size for status in statuses}
        return len(sizes), sum(sizes.values()) + len(tops) * SPARE_BYTES

    def _model_of(self, name):
        return self.model.with_name(f"{self.name}@{name}")

    def _path_of(self, name):
        return f"{self.name}/.snapshots/{name}"
