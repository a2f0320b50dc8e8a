"""A tree is removed, and restored from the trash. Its model is a directory on tmpfs."""

import json
import os
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor

from tree_view import USER

from . import manifest, tree_builder
from .actions import Action, Incomplete
from .base import CommandFailed, Failure, execute

WHOLE, PARTIAL = "whole-restores", "partial-restores"
DIRECTORIES = "tree", "tree/plain", "tree/remote", "tree/remote/striped"
FILES, FILE_BYTES = 12, (0, 100, 5000, 200_000)
IN_TRASH_SECONDS_MAX = 8  # Faults, a full disk among them, meet the tree meanwhile.
# The writer's mark outlasts a mount that is killed just after its close.
EXPECTED_NOTICES = {"expired", "incomplete", "being_written"}


class TrashAction(Action):
    """These run beside the other actions."""

    longest_rest_seconds = 2

    def perform(self):
        self.label = f"{self.name}{next(self.run.numbers)}"
        self.mounts = [mount.name for mount in self.run.mounts if mount.name != "user-mount"]
        model = self.run.dir / "model" / self.label
        self.fill(model)
        try:
            wanted = tree_builder.describe(str(model))
            self.copy_and_remove(model)
        finally:
            shutil.rmtree(model)
        time.sleep(self.random.uniform(0, min(IN_TRASH_SECONDS_MAX, self.run.plan.seconds / 5)))
        is_whole = self.restore()
        with self.run.claim(self.mounts, self.random) as name:
            self.compare(name, wanted, is_whole)
            execute("rm", "-r", self.top(name))
        self.run.counts[WHOLE if is_whole else PARTIAL] += 1
        if self.outcomes and not is_whole:
            raise Incomplete

    def top(self, name=None):
        return self.run.dir / (name or self.random.choice(self.mounts)) / self.label

    def fill(self, model):
        for directory in DIRECTORIES:
            (model / directory).mkdir(parents=True)

        def new_path(name):
            return model / self.random.choice(DIRECTORIES) / name

        files = [new_path(f"file{number}") for number in range(FILES)]
        for path in files:
            path.write_bytes(self.random.randbytes(self.random.choice(FILE_BYTES)))
        for number in range(3):
            os.link(self.random.choice(files), new_path(f"link{number}"))
        os.link(self.random.choice(files), model / "outside")
        new_path("symlink").symlink_to("file0")
        for path in sorted(model.rglob("*")):
            mtime = self.random.randrange(10**18, 15 * 10**17)
            os.utime(path, ns=(mtime, mtime), follow_symlinks=False)
            os.chown(path, *self.random.choice(((0, 0), (USER, USER))), follow_symlinks=False)

    def copy_and_remove(self, model):
        """No fault hits the mount meanwhile, so `rm` makes one removal."""
        mdts = self.run.plan.mdts
        home = self.random.randrange(mdts)
        with self.run.claim(self.mounts, self.random) as name, self.run.unsynced_writes:
            self.say(f"writes and removes {self.label} on {name}")
            top = self.top(name)
            execute("tfs", "mkdir", "-i", home, top, top / "tree")
            execute("tfs", "mkdir", "-i", (home + 1) % mdts, top / "tree/remote")
            execute("tfs", "mkdir", "-i", home, "-c", mdts, top / "tree/remote/striped")
            execute("cp", "-aT", model, top)
            execute("find", top, "!", "-type", "l", "-exec", "sync", "{}", "+")
            execute(*self.random.choice((("rm",), ("tfs", "rm"))), "-r", top / "tree")
            execute("sync", top)

    def restore(self):
        """Returns whether the command has reported a whole tree."""
        self.say(f"restores {(path := self.top() / 'tree')}")
        try:
            execute("tfs", "trash", "restore", "--json", path)
        except CommandFailed as failure:
            if failure.status != 1:
                raise
            (result,), _ = json.JSONDecoder().raw_decode(failure.output)
            if result["error"] and "has nothing" not in result["error"]:
                raise
            kinds = {notice["kind"] for notice in result.get("notices", ())}
            if kinds - EXPECTED_NOTICES:
                raise Failure(str(failure)) from None
            self.say(f"a part is missing: {' '.join(sorted(kinds)) or result['error']}")
            return False
        return True

    def compare(self, name, wanted, is_whole):
        """No fault excuses a failed read. What a partial restore has brought back must be right too."""
        try:
            found = json.loads(execute(sys.executable, "-BS", "-m", tree_builder.__name__, "describe", self.top(name)))
        except CommandFailed as failure:
            raise Failure(str(failure)) from None
        if not is_whole:
            wanted = {path: entry for path, entry in wanted.items() if path in found or path == "outside"}
            for entries in (found, wanted):
                for path, entry in entries.items():
                    for key in ("links", "first link", *(("mtime",) if path in DIRECTORIES else ())):
                        entry.pop(key, None)
        manifest.compare(self.top(name), found, wanted)


class RestoreTree(TrashAction):
    share = 0.9
    outcomes = (WHOLE,)  # Any one tree can expire, or be purged to free space.


class RestoreDuringPurge(TrashAction):
    share = 0.5

    def restore(self):
        with ThreadPoolExecutor(1) as pool:
            purging = pool.submit(self.purge, self.top(), self.random.random())
            time.sleep(self.random.uniform(0, self.delay_seconds_max))
            is_whole = super().restore()
            purging.result()
        return is_whole

    def purge(self, top, chance):
        """Runs in another thread. `chance` is a random number below 1."""
        raise NotImplementedError


class RestoreDuringExpiry(RestoreDuringPurge):
    """All that is in the trash expires."""

    delay_seconds_max = 1.5

    def purge(self, top, chance):
        try:
            self.cluster.tfs("set_param", "trash=1s")
            time.sleep(self.delay_seconds_max)
        finally:
            self.cluster.insist("set_param", f"trash={self.run.plan.trash}")


class RestoreDuringEmpty(RestoreDuringPurge):
    delay_seconds_max = 0.02

    def purge(self, top, chance):
        path = top / DIRECTORIES[int(chance * len(DIRECTORIES))]
        self.say(f"empties {path}")
        execute("tfs", "trash", "empty", path)
