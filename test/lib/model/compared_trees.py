"""Runs steps on two mounts of a file system, and on a local tree beside it, and compares each outcome.

The local tree, on a tmpfs, is the model: what Linux itself says a tree in memory does. Each mount has a view of it, too, so
that what is open there has its counterpart.
"""
import math
import os
import shutil
import time

from random_steps import DIRECTORIES, FILES, TIMES
from tree_view import Attributes, Refused, View

LATE_SECONDS = 60  # within which something that may be late has to be right
TOLD_STEPS = 30   # of those before a difference
TICK = 10_000_000  # nanoseconds: of two changes of the model within it, the second may have the first one's time
STALE = Refused("ESTALE")
TOLD_THINGS = 6   # paths and slots that they may be about


class Difference(Exception):
    def __init__(self, number, text):
        super().__init__(text)
        self.number = number  # of the step


class Model(View):
    def truncate(self, path, size):
        super().truncate(path, size)
        os.utime(path)  # as on ext4: also if the size was the same

    def store(self, slot, offset, number, length):
        stored = super().store(slot, offset, number, length)
        if stored and not isinstance(stored, Refused):
            os.utime(self.maps[slot].fd)  # a tmpfs writes nothing back, and so notes only the first store
        return stored


class ComparedTrees:
    def __init__(self, mounts, model, name, late=(), with_times=True, mds_faults=False):
        """`late` names the steps that may show old data for a moment; "rename" may be refused once.

        With `mds_faults`, the times of a regular file may change by themselves, but never to before its last change. If a
        fault loses a writer's close, the MDS recovers the file's size and mtime from the OSTs, and changes its ctime. Until
        a writer has reconnected, the MDS also takes the mtime from the OSTs, which is a little earlier than the writer's.
        """
        self.name, self.late, self.with_times, self.mds_faults = name, late, with_times, mds_faults
        self.tops, self.model_top = [f"{mount}/{name}" for mount in mounts], f"{model}/{name}"
        shutil.rmtree(self.tops[0], ignore_errors=True)  # of a round that is run again
        os.mkdir(self.tops[0])
        os.mkdir(self.model_top)
        self.views, self.models = [View(top) for top in self.tops], [Model(self.model_top) for _ in mounts]
        self.inodes, self.numbers = {}, {}  # the model's number -> ours, and back
        self.times = {}  # the model's number -> what both said last, and when
        self.done, self.under_way = 0, None

    def run(self, steps, between=lambda: None, first=0, deadline=math.inf, timed=lambda begun, seconds, step: None):
        """From the first one on, as many as there is time for; `between` is called before each."""
        for number, (view, step) in enumerate(steps[first:], first):
            between()
            self.under_way = time.monotonic(), number, view, step
            if self.under_way[0] > deadline:
                break
            wanted, found = self.models[view].do(step), self.views[view].do(step)
            timed(self.under_way[0], time.monotonic() - self.under_way[0], step)
            if wanted != found and (wrong := self.difference(wanted, found)):
                if not self.right_in_the_end(view, step, wanted, found):
                    raise Difference(number, wrong)
            self.done += 1
        self.under_way = None

    def difference(self, wanted, found):
        """In words; nothing: there is none."""
        if wanted == found:
            return None
        if isinstance(wanted, Attributes) and isinstance(found, Attributes):
            return self.attribute_difference(wanted, found)
        if isinstance(wanted, tuple) and isinstance(found, tuple) and isinstance(wanted[0], bytes) and \
                wanted[0] != found[0]:
            wanted, found = wanted[0], found[0]
        if isinstance(wanted, bytes) and isinstance(found, bytes):
            at = next((i for i, (a, b) in enumerate(zip(wanted, found)) if a != b), min(len(wanted), len(found)))
            return (f"{len(found)} bytes of {len(wanted)}; from byte {at} on {found[at:at + 24]}, "
                    f"should be {wanted[at:at + 24]}")
        return f"{short(found)}, should be {short(wanted)}"

    def attribute_difference(self, wanted, found):
        last = self.times.get(wanted.inode)
        self.times[wanted.inode] = wanted, found, time.time_ns()
        wrong = [f"{name} {getattr(found, name)}, should be {getattr(wanted, name)}"
                 for name in ("mode", "links", "uid", "gid", "bytes") if getattr(found, name) != getattr(wanted, name)]
        if self.inodes.setdefault(wanted.inode, found.inode) != found.inode:
            wrong.append(f"inode {found.inode}, was {self.inodes[wanted.inode]}")
        elif self.numbers.setdefault(found.inode, wanted.inode) != wanted.inode:
            wrong.append(f"inode {found.inode}, which is another file's")
        for name in "mtime", "ctime":
            time_wanted, time_found = getattr(wanted, name), getattr(found, name)
            if not self.with_times and wanted.bytes is not None and time_wanted not in TIMES:
                continue
            if time_wanted in TIMES:
                if time_found != time_wanted:
                    wrong.append(f"{name} {time_found}, was set to {time_wanted}")
            elif last and getattr(last[0], name) == time_wanted < last[2] - TICK:
                recovered = self.mds_faults and wanted.bytes is not None and time_wanted <= time_found <= time.time_ns()
                if time_found != getattr(last[1], name) and not recovered:
                    wrong.append(f"{name} {time_found}, was {getattr(last[1], name)} and nothing has changed")
            elif not time_wanted <= time_found <= time.time_ns():
                wrong.append(f"{name} {time_found}, the change was after {time_wanted}")
        return "; ".join(wrong)

    def right_in_the_end(self, view, step, wanted, found):
        """Whether what is wrong is among what may be late, and how it ends."""
        if found == STALE and plain(step)[0] == "rename" in self.late:  # nothing has been done
            for path in things_of(view, step):
                if isinstance(path, str):
                    self.views[view].do(("lstat", path))
            return not self.difference(wanted, self.views[view].do(step))
        if step[0] not in self.late:
            return False
        if step[0] == "read":  # which has moved on
            data, position = wanted
            self.views[view].do(("seek", step[1], position, os.SEEK_SET))
            step, wanted = ("pread", step[1], len(data), position - len(data)), data
        deadline = time.monotonic() + LATE_SECONDS
        while self.difference(wanted, self.views[view].do(step)):
            if time.monotonic() > deadline:
                return False
            time.sleep(0.001)
        return True

    def looks_at_everything(self):
        """Steps that see the whole tree from both sides."""
        steps = []
        for top, directories, files in os.walk(self.model_top):
            below = os.path.relpath(top, self.model_top)
            for view in range(len(self.views)):
                steps.append((view, ("list", below)))
                for path in (os.path.normpath(f"{below}/{name}") for name in directories + files):
                    steps += [(view, (look, path)) for look in ("lstat", "readlink", "read_file", "listxattr")]
        return steps

    def lose_client(self, view, make_again):
        """Whatever was open there is gone, in the model, too."""
        self.models[view].end()
        self.views[view].end()
        make_again()
        self.views[view], self.models[view] = View(self.tops[view]), Model(self.model_top)

    def remove(self):
        for view in self.views + self.models:
            view.end()
        shutil.rmtree(self.model_top)
        shutil.rmtree(self.tops[0])
        for top in self.tops:
            if os.path.exists(top):
                raise Difference(self.done, f"{top} is still there")

    def abandon(self):
        """Leaves the tree as it is."""
        for view in self.views + self.models:
            view.end()
        shutil.rmtree(self.model_top)


def short(value):
    text = repr(value)
    return text if len(text) < 200 else f"{text[:200]}..."


def steps_about(steps, number):
    """The last ones up to `number` that have to do with what that one is about: (number, view, step) of each."""
    things = [things_of(view, step) for view, step in steps[:number + 1]]
    about = things[-1]
    while more := {thing for each in things if each & about for thing in each} - about:
        about |= more
        if len(about) > TOLD_THINGS:
            break
    return [(i, *steps[i]) for i in range(number + 1) if things[i] & about][-TOLD_STEPS:]


def plain(step):
    """Whoever does it."""
    return step[1:] if step[0] == "as_user" else step


def things_of(view, step):
    """Paths and slots."""
    step = plain(step)
    paths = {each for each in step[1:] if isinstance(each, str)} & {*FILES, *DIRECTORIES}
    in_slot = isinstance(step[1], int)
    return paths | ({(view, step[0] in ("map", "unmap", "load", "store"), step[1])} if in_slot else set())


def shrink(steps, fails):
    """Leaves out what is not needed for `fails(steps)` to be true."""
    part = len(steps) // 2
    while part:
        at = 0
        while at < len(steps):
            fewer = steps[:at] + steps[at + part:]
            if fails(fewer):
                steps = fewer
            else:
                at += part
        part //= 2
    return steps
