"""What root and a user do with the snapshots of that user's directory. homes.py has the model."""

import contextlib

from .actions import FileAction, Migration
from .base import Failure
from .homes import Home

FEWER_COPIES = 2  # These survive the faults that destroy a copy.


@contextlib.contextmanager
def new_home(action):
    """Its owner mostly has the restricted key, if the seed has that mount."""
    run = action.run
    (mount,) = action.random.choices(run.mounts, [10 if each.name == "user-mount" else 1 for each in run.mounts])
    with contextlib.ExitStack() as stack:
        for each in run.mounts:
            if each.buffers and each.path in (mount.path, action.mount):  # Its death would undo completed commands.
                stack.enter_context(run.claim([each.name], action.random))
        home = Home(action, mount)
        home.create()
        yield home
        home.check_snapshots()
    action.delete_surplus_copies()


class Restore(FileAction):
    """Restores some paths and then all, under a quota that has no space for another copy."""

    def perform(self):
        with new_home(self) as home:
            name = home.snapshot(home.anyone())
            home.limit()
            home.change_at_random()
            home.check_diff(name)
            paths = self.random.sample(("big", "p", "p/b", "q", "many/0"), 2)
            for some in (paths, ()):
                home.restore(home.anyone(), name, *some, deletes=self.random.random() < 0.5)
                home.check_files()
            home.check_diff(name)
            home.check_usage()


class DeleteSnapshot(FileAction):
    """Only the deletion by its maker or by root removes a snapshot, and only the owner's snapshot uses quota."""

    def perform(self):
        with new_home(self) as home:
            root, owner = home.root, home.owner
            first = home.snapshot(root)
            home.clone("p", "clone")
            home.change_at_random()
            second = home.snapshot(owner)
            home.check_diff(first, second)
            home.check_usage()
            home.check_refusal(owner, "snapshot", "delete", owner.top, first)
            home.remove_all(home.anyone())
            home.check_refusal(root, "rm", "-r", root.top)
            home.check_files()
            home.check_snapshots()
            home.delete(home.anyone(), second)
            home.check_usage()


class LowerCopies(Migration):
    """A migration to fewer copies, and to a pool if the seed has pools, weakens no file that shares the data."""

    share = 0.4

    def perform(self):
        with new_home(self) as home:
            top = home.root.top
            home.clone("big", "clone")
            in_snapshot = top / ".snapshots" / home.snapshot(home.anyone()) / "big"
            target, others = self.random.choice(((top, [in_snapshot]), (top / "clone", [in_snapshot, top / "big"])))
            wanted = dict.fromkeys(others, self.copies(in_snapshot)) | {top / "clone": FEWER_COPIES}
            pool = self.random.choice(("fast", "slow")) if self.run.plan.needs("pools") else None
            placement = ("--copies", FEWER_COPIES, *(("--pool", pool) if pool else ()))
            self.migrate("--quiet", "--force", "--block", *self.layout(*placement), target)
            for path, copies in wanted.items():
                if (found := self.copies(path)) != copies:
                    raise Failure(f"{path} has {found} copies after the migration of {target}, should have {copies}")
            if pool and (found := self.tfs("getstripe", "--pool", top / "clone").strip()) != pool:
                raise Failure(f"{top / 'clone'} is in the pool '{found}', should be in '{pool}'")
            home.check_files()

    def copies(self, path):
        return int(self.tfs("getstripe", "--copies", path))
