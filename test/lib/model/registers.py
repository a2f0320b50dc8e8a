"""Things of a file system that hold one value, and whether a history of them is one that one copy could have.

Each value is written once, so a history is linearizable if and only if each value's operations can lie together:
from the first that ended to the last that began, nobody else's may (P. Gibbons, E. Korach: Testing Shared Memories, 1997).
"""
import bisect
import collections
import contextlib
import errno
import math
import os

BLOCK = 4096

Operation = collections.namedtuple("Operation", "writes value begin end who")  # end: infinite, if not answered


class Torn(Exception):
    pass


class Block:
    """Of a file: written and read whole."""

    def __init__(self, top, number):
        self.path, self.offset, self.fd = f"{top}/blocks", number * BLOCK, None

    def begin(self):
        self.handle()
        self.forget()

    def write(self, value):
        os.pwrite(self.handle(), filled(value), self.offset)

    def read(self):
        return value_of(os.pread(self.handle(), BLOCK, self.offset))

    def handle(self):
        if self.fd is None:
            self.fd = os.open(self.path, os.O_RDWR | os.O_CREAT, 0o644)
        return self.fd

    def forget(self):
        """What is open, after an error and now and then."""
        if self.fd is not None:
            close(self.fd)
            self.fd = None


class ByName:
    """What is found anew each time."""

    def __init__(self, top, number):
        self.path = f"{top}/{type(self).__name__}{number}"

    def begin(self):
        """Once, before anybody uses it."""
        with open(self.path, "x"):
            pass

    def forget(self):
        pass


class Replaced(ByName):
    """A file that is replaced by another one's rename, as programs save what must never be half there."""

    def write(self, value):
        new = f"{self.path}.{value}"
        with open(new, "wb") as file:
            file.write(filled(value))
        os.rename(new, self.path)

    def read(self):
        with open(self.path, "rb") as file:
            return value_of(file.read())


class Size(ByName):
    def write(self, value):
        os.truncate(self.path, value)

    def read(self):
        return os.stat(self.path).st_size


class Attribute(ByName):
    def __init__(self, top, number):
        self.path, self.name = top, f"user.{number}"

    def begin(self):
        pass

    def write(self, value):
        os.setxattr(self.path, self.name, b"%d" % value)

    def read(self):
        try:
            return int(os.getxattr(self.path, self.name))
        except OSError as error:
            if error.errno != errno.ENODATA:
                raise
            return 0


def close(fd):
    with contextlib.suppress(OSError):  # of a client that is dead
        os.close(fd)


def filled(value):
    return b"%015d;" % value * (BLOCK // 16)


def value_of(data):
    if not data.strip(b"\0"):
        return 0
    value = int(data[:15]) if data[:15].isdigit() else -1
    if data != filled(value):
        raise Torn(f"{len(data)} bytes of several writes: {sorted(set(data[i:i + 16] for i in range(0, len(data), 16)))[:4]}")
    return value


def contradiction(operations):
    """In words, why no order of these explains what each reader saw; nothing: there is one. All begins with the value 0."""
    by_value = collections.defaultdict(list)
    by_value[0].append(Operation(True, 0, -math.inf, -math.inf, None))
    for operation in operations:
        by_value[operation.value].append(operation)
    together, apart = [], []
    for value, group in by_value.items():
        writes = [each for each in group if each.writes]
        if not writes:
            return f"nobody wrote {group[0]}"
        if early := [each for each in group if each.end < writes[0].begin]:
            return f"{early[0]} came before {writes[0]}"
        if len(group) == 1 and group[0].end == math.inf:
            continue  # never seen, so it need not have happened
        first_end, last_begin = min(group, key=lambda each: each.end), max(group, key=lambda each: each.begin)
        if first_end.end < last_begin.begin:
            together.append((first_end.end, last_begin.begin, first_end, last_begin))
        else:
            apart.append((last_begin.begin, first_end.end, first_end))
    together.sort()
    for (_, end, *one), (begin, _, *other) in zip(together, together[1:]):
        if begin < end:
            return f"{one[0]} and {one[1]}, but between them {other[0]} and {other[1]}"
    for begin, end, alone in apart:
        at = bisect.bisect_left(together, (begin,)) - 1
        if at >= 0 and together[at][1] > end:
            return f"{together[at][2]} and {together[at][3]}, but between them {alone}"
    return None
