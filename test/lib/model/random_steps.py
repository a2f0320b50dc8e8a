"""Random steps for two views of one tree: a list of (view, step), made from a seed alone, so that any part of it can be
run again. Few names, so that steps meet; and often one view looks at what the other changes right after, and looks again.
"""
import fcntl
import os
import random

from tree_view import RENAME_EXCHANGE, RENAME_NOREPLACE, USER

DIRECTORIES = ("p", "q", "p/q", "q/p", ".")
FILES = ("a", "p/a", "b", "p/b", "q/a", "q/b", "p/q/a", "q/p/a")
SLOTS, MAPS = range(4), range(2)
OFFSETS = (0, 0, 1, 100, 4095, 4096, 8192, 65535, 65536, 131_000, 300_000)
LENGTHS = (1, 100, 100, 4096, 4097, 65536, 70_000)
TIMES = tuple(seconds * 10**9 + 123_456_789 for seconds in (1, 1_000_000_000, 4_000_000_000))
ATTRIBUTE_NAMES = ("user.a", "user.b", "trusted.a")
KEEP_SIZE, PUNCH_HOLE = 1, 2
OPEN_FLAGS = (os.O_RDONLY, os.O_RDONLY, os.O_RDONLY | os.O_CREAT, os.O_RDWR, os.O_WRONLY, os.O_RDWR | os.O_CREAT,
              os.O_RDWR | os.O_CREAT, os.O_RDWR | os.O_CREAT | os.O_EXCL, os.O_RDWR | os.O_CREAT | os.O_TRUNC,
              os.O_RDWR | os.O_CREAT | os.O_APPEND, os.O_WRONLY | os.O_APPEND, os.O_RDWR | os.O_DSYNC,
              os.O_RDONLY | os.O_NOFOLLOW, os.O_RDONLY | os.O_DIRECTORY, os.O_RDWR | os.O_SYNC | os.O_CREAT)
SHARED = (("p", 0o777), ("q", 0o1777), (".", 0o777))
WRITE_FLAGS = (0, os.O_CREAT, os.O_CREAT, os.O_CREAT, os.O_TRUNC | os.O_CREAT, os.O_APPEND | os.O_CREAT, os.O_APPEND,
               os.O_CREAT | os.O_EXCL)


class RandomSteps:
    def __init__(self, seed):
        self.random, self.number, self.last = random.Random(seed), 0, FILES[0]
        self.changes = weighted({
            "write_file": 18, "unlink": 5, "rename": 6, "link": 5, "symlink": 1, "mkdir": 6, "rmdir": 2, "truncate": 5,
            "spread": 2, "chmod": 3, "chown": 2, "set_times": 2, "touch": 1, "setxattr": 3, "removexattr": 1})
        self.handle_changes = weighted({
            "open": 14, "close": 1, "write": 8, "pwrite": 12, "ftruncate": 4, "fallocate": 4, "copy": 2, "fsync": 2,
            "fchmod": 1, "flock": 5, "range_lock": 5, "seek": 3, "map": 8, "unmap": 1, "store": 6})
        self.looks = weighted({
            "stat": 8, "lstat": 3, "read_file": 8, "list": 5, "getxattr": 2, "listxattr": 1, "readlink": 1, "may": 2})
        self.of_names = self.changes, self.looks
        self.handle_looks = weighted({"read": 4, "pread": 10, "fstat": 5, "flist": 2, "load": 8})

    def steps(self, count):
        steps = [(0, ("mkdir", path, 0o755)) for path in DIRECTORIES[:4]]
        steps += [(0, ("chmod", path, mode)) for path, mode in SHARED]
        steps += [(0, ("write_file", path, os.O_CREAT, 0, 100)) for path in FILES]
        steps += [(view, ("open", slot, self.path(), os.O_RDWR | os.O_CREAT, 0o644)) for view in (0, 1) for slot in SLOTS]
        while len(steps) < count:
            steps += self.group()
        return steps[:count]

    def group(self):
        """A change, mostly between looks of the other view at the same."""
        here = self.random.randrange(2)
        there = 1 - here if self.random.random() < 0.9 else here
        if self.random.random() < 0.7:
            path = self.path()
            change = self.step(self.changes, path)
        else:
            path = self.last
            change = self.step(self.handle_changes, path)
        before, after = (self.look(path) if self.random.random() < share else None for share in (0.6, 0.7))
        if after and before and self.random.random() < 0.6:
            after = before
        return [(view, step) for view, step in ((there, before), (here, change), (there, after)) if step]

    def look(self, path):
        return self.step(self.looks if self.random.random() < 0.6 else self.handle_looks, path)

    def step(self, table, path):
        name = self.random.choices(*table)[0]
        self.number += 1
        step = name, *getattr(self, name)(path)
        by_user = name == "may" or (table in self.of_names and self.random.random() < 0.15)
        return ("as_user", *step) if by_user else step

    def path(self):
        if self.random.random() < 0.5:
            self.last = self.random.choice(FILES if self.random.random() < 0.6 else FILES[:2])  # where most meet
        return self.last if self.random.random() < 0.96 else self.random.choice(DIRECTORIES)

    def directory(self, path):
        """Mostly the one that has the path."""
        return os.path.dirname(path) or "." if self.random.random() < 0.7 else self.random.choice(DIRECTORIES)

    # -- arguments, by the name of the step --

    def nothing_more(self, path):
        return path,

    unlink = stat = lstat = read_file = listxattr = readlink = touch = nothing_more

    def list(self, path):
        return self.directory(path),

    def mkdir(self, path):
        return self.random.choice(DIRECTORIES[:4]), 0o755

    def spread(self, path):
        return self.directory(path), self.random.choice(("0", "1", "2", "0 1", "2 1", "1 2 0"))

    def rmdir(self, path):
        return self.random.choice(DIRECTORIES[:4]),

    def write_file(self, path):
        return path, self.random.choice(WRITE_FLAGS), self.number, self.random.choice(LENGTHS)

    def truncate(self, path):
        return path, self.random.choice(OFFSETS)

    def link(self, path):
        return path, self.random.choice(FILES)

    def symlink(self, path):
        return self.random.choice(("a", "b", "p", "q/a")), path

    def rename(self, path):
        flags = self.random.choice((0, 0, 0, 0, RENAME_NOREPLACE, RENAME_EXCHANGE))
        if self.random.random() < 0.15:
            return self.random.choice(DIRECTORIES), self.random.choice(DIRECTORIES), flags
        return path, self.random.choice(FILES), flags

    def chmod(self, path):
        return path, self.random.choice((0o600, 0o644, 0o666, 0o755, 0o4755, 0o2755, 0o000))

    def chown(self, path):
        return path, self.random.choice((0, USER)), self.random.choice((-1, 0, USER))

    def set_times(self, path):
        return path, self.random.choice(TIMES), self.random.choice(TIMES)

    def may(self, path):
        return path, self.random.choice((os.R_OK, os.W_OK, os.X_OK))

    def getxattr(self, path):
        return path, self.random.choice(ATTRIBUTE_NAMES)

    removexattr = getxattr

    def setxattr(self, path):
        value = b"%d" % self.number * self.random.choice((0, 1, 50))
        return path, self.random.choice(ATTRIBUTE_NAMES), value, self.random.choice((0, 0, os.XATTR_CREATE,
                                                                                    os.XATTR_REPLACE))

    def open(self, path):
        flags = self.random.choice(OPEN_FLAGS)
        return self.slot(), self.directory(path) if flags & os.O_DIRECTORY else path, flags, 0o644

    def slot(self):
        return self.random.choice(SLOTS)

    def only_slot(self, path):
        return self.slot(),

    close = fsync = fstat = flist = only_slot

    def read(self, path):
        return self.slot(), self.random.choice(LENGTHS)

    def write(self, path):
        return self.slot(), self.number, self.random.choice(LENGTHS)

    def seek(self, path):
        return self.slot(), self.random.choice(OFFSETS), self.random.choice((os.SEEK_SET, os.SEEK_SET, os.SEEK_END))

    def pread(self, path):
        return self.slot(), self.random.choice(LENGTHS), self.random.choice(OFFSETS)

    def pwrite(self, path):
        return self.slot(), self.number, self.random.choice(LENGTHS), self.random.choice(OFFSETS)

    def ftruncate(self, path):
        return self.slot(), self.random.choice(OFFSETS)

    def fallocate(self, path):
        mode = self.random.choice((0, KEEP_SIZE | PUNCH_HOLE))
        return self.slot(), mode, self.random.choice(OFFSETS), self.random.choice(LENGTHS)

    def copy(self, path):
        return (self.slot(), self.slot(), self.random.choice(LENGTHS), self.random.choice(OFFSETS),
                self.random.choice(OFFSETS))

    def fchmod(self, path):
        return self.slot(), self.random.choice((0o600, 0o644, 0o755))

    def flock(self, path):
        return self.slot(), self.random.choice((fcntl.LOCK_SH, fcntl.LOCK_EX, fcntl.LOCK_UN))

    def range_lock(self, path):
        how = self.random.choice((fcntl.F_RDLCK, fcntl.F_WRLCK, fcntl.F_UNLCK))
        return self.slot(), how, self.random.choice((0, 10)), self.random.choice((0, 5, 10))

    def map(self, path):
        return self.random.choice(MAPS), path, self.random.choice((os.O_RDONLY, os.O_RDWR))

    def unmap(self, path):
        return self.random.choice(MAPS),

    def load(self, path):
        return self.random.choice(MAPS), self.random.choice(OFFSETS), self.random.choice(LENGTHS)

    def store(self, path):
        return self.random.choice(MAPS), self.random.choice(OFFSETS), self.number, self.random.choice(LENGTHS)


def weighted(table):
    """What random.choices takes."""
    return list(table), list(table.values())
