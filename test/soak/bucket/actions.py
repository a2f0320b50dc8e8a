"""What users do with the linked directory of linked.py."""

import json
import re

from tree_view import USER

from ..actions import COPIES_KEPT, Action, FileAction, Incomplete, Migration
from ..backup_actions import BackupAction, Backups
from ..base import CommandFailed, Failure, execute
from . import linked, store
from .linked import BOTH, OURS, THEIRS

NOT_CURRENT = "no longer the current version"
# Why a command may fail for one file, because the load or a refresh works on it.
GONE = "No such file|Stale file handle"
RACES = {
    "load": GONE,
    "release": rf"{GONE}|open for writing|export it first|being moved|/{BOTH}\d.*{NOT_CURRENT}",
    "export": rf"{GONE}|open for writing|changed during the export|/({BOTH}|{THEIRS})\d.*(conflict|deleted)",
}
# The versions of a copy also become old through exports. results.py judges each refusal exactly.
COPY_RACES = rf"{RACES['release']}|/({OURS}|{THEIRS}|{BOTH}).*({NOT_CURRENT}|exported over its object)"


def transfer(verb, path, prefix=(), races=None):
    """Runs tfs bucket load, release or export, and returns the number of files that it has done."""
    try:
        return json.loads(execute(*prefix, "tfs", "bucket", verb, "--json", path))["files"]
    except CommandFailed as failure:
        summary, *lines = failure.output.splitlines() or [""]
        if not (summary.startswith("{") and lines and all(re.search(races or RACES[verb], each) for each in lines)):
            raise
        return json.loads(summary)["files"]


def digests(top):
    """Reads in another process; worker.py says why."""
    files = "find", "-name", ".snapshots", "-prune", "-o", "-type", "f"
    lines = execute("env", "-C", top, *files, "-exec", "md5sum", "{}", "+").splitlines()
    return {path.removeprefix("./"): digest for digest, path in map(str.split, lines)}


def check_copy(top, allowed):
    found = digests(top)
    for key in found.keys() | allowed.keys():
        if found.get(key) not in allowed.get(key, ()):
            raise Failure(f"{top}/{key} has the digest {found.get(key)}, should have one of {allowed.get(key)}")


class Transfer(Action):
    """These run one at a time, beside all other actions. The user with the restricted key runs some."""

    needs = ("bucket",)
    share = 0.9
    longest_rest_seconds = 1

    def perform(self):
        mount, prefix = self.random.choice(self.run.mounts), ()
        if mount.name == "user-mount":
            prefix = "setpriv", "--reuid", USER, "--regid", USER, "--clear-groups"
            prefix += "env", "-u", "TRAINFS_KEY", f"PATH={self.run.dir}/bin"
        path = mount.path / linked.DIRECTORY / self.random.choice((*linked.FOLDERS, ".", "."))
        self.say(str(path.relative_to(self.run.dir)))
        if not transfer(self.verb, path, prefix):
            raise Incomplete


class ReleaseLinked(Transfer):
    verb = "release"


class ExportLinked(Transfer):
    verb = "export"


class LoadLinked(Transfer):
    share = 0.4
    verb = "load"


class Refresh(Action):
    """These run beside the transfers."""

    needs = ("bucket",)
    share = 0.9


class RefreshLinked(Refresh):
    def perform(self):
        with self.run.refreshing:
            refresh(self.run)


def refresh(run):
    """After a command that has failed, the next one can join its task, whose listing is older."""
    puts = run.linked.call("count_puts")
    may_join, run.refresh_has_failed = run.refresh_has_failed, True
    run.cluster.tfs("bucket", "refresh", store.NAME)
    run.refresh_has_failed = False
    if not may_join:
        run.linked.call("refreshed", puts)


class LinkedCopy(FileAction):
    """Transfers go on during the copy. It is read much later, when the bucket has newer versions."""

    needs = ("bucket",)

    def copy(self, *command):
        """Returns the digests that each file of the copy can have."""
        with self.run.refreshing, self.run.linked.paused():
            self.tfs(*command)
            return self.run.linked.call("describe")

    def keep(self, path, allowed):
        copies = self.run.linked_copies
        copies[path] = allowed
        if self.random.random() < 0.5:
            transfer("release", self.mount / path, races=COPY_RACES)
        if len(copies) > COPIES_KEPT // 2:
            path = self.random.choice(list(copies))
            check_copy(self.mount / path, copies[path])
            del copies[path]
            directory, is_snapshot, name = path.partition("/.snapshots/")
            command = (
                ("snapshot", "delete", self.mount / directory, name) if is_snapshot else ("rm", "-r", self.mount / path)
            )
            self.tfs(*command)


class SnapshotLinked(LinkedCopy):
    def perform(self):
        allowed = self.copy("snapshot", "create", self.mount / linked.DIRECTORY, self.label)
        self.keep(f"{linked.DIRECTORY}/.snapshots/{self.label}", allowed)


class CloneLinked(LinkedCopy):
    def perform(self):
        self.keep(self.label, self.copy("clone", self.mount / linked.DIRECTORY, self.mount / self.label))


class BackupLinked(LinkedCopy):
    """Makes a backup, and restores it beside the directory."""

    share = 0.4
    needs = ("bucket", "restic")
    repeating_after_faults = BackupAction.repeating_after_faults

    def perform(self):
        self.backups = self.run.linked_backups = self.run.linked_backups or Backups(self.run, self.run.linked)
        with self.repeating_after_faults():
            allowed = self.copy(*self.backups.arguments("run"))
            self.backups.settle()
        with self.run.unsynced_writes:
            self.tfs(*self.backups.arguments("restore"), "--to", self.mount / self.label)
        self.keep(self.label, allowed)


class MigrateLinked(Migration):
    """It passes over the released files."""

    needs = ("bucket",)

    def perform(self):
        path = self.mount / linked.DIRECTORY / self.random.choice(linked.FOLDERS)
        self.migrate("--quiet", "--force", "--block", *self.layout(), path)
