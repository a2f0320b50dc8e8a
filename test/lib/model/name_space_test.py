"""Histories made by hand: name_space.py explains the right ones, and refuses the others."""
import errno
import math
import os
import sys
import unittest

sys.path.insert(0, os.path.dirname(os.path.realpath(__file__)))
from name_space import DIRECTORY, FILE, SYMLINK, Call, History, Unexplained  # noqa: E402
from tree_view import RENAME_EXCHANGE, RENAME_NOREPLACE  # noqa: E402

P, Q = 1, 2  # directories that are there from the beginning


def call(begin, end, what, *arguments, error=0, found=None, who="m.0"):  # MOUNT.PROCESS
    return Call(who, begin, end, what, arguments, error, found)


def create(begin, end, directory, name, inode, **more):
    return call(begin, end, "create", directory, name, found=(inode, FILE), **more)


def stat(begin, end, directory, name, inode, kind=FILE, links=1, who="n.0"):
    return call(begin, end, "stat", directory, name, found=(inode, kind, links), who=who)


def absent(begin, end, directory, name, who="n.0"):
    return call(begin, end, "stat", directory, name, error=errno.ENOENT, who=who)


def unanswered(begin, what, *arguments):
    return call(begin, math.inf, what, *arguments, error=None)


class NameSpace(unittest.TestCase):
    def right(self, *calls):
        self.assertIsNone(History([P, Q], calls).contradiction())

    def wrong(self, *calls):
        said = History([P, Q], calls).contradiction()
        self.assertIsNotNone(said)
        return said

    def test_one_after_the_other(self):
        made = create(0, 1, P, "a", 10)
        self.right(made, stat(2, 3, P, "a", 10), absent(2, 3, P, "b"), call(4, 5, "unlink", P, "a"), absent(6, 7, P, "a"))
        self.wrong(made, absent(2, 3, P, "a"))  # lost
        self.wrong(made, stat(2, 3, P, "a", 11))
        self.wrong(made, call(4, 5, "unlink", P, "a"), stat(6, 7, P, "a", 10))  # back from the dead
        self.wrong(made, call(4, 5, "unlink", P, "a"), call(6, 7, "unlink", P, "a"))  # done twice

    def test_at_once(self):
        made = create(0, 3, P, "a", 10)
        self.right(made, absent(1, 2, P, "a"))
        self.right(made, stat(1, 2, P, "a", 10))
        self.right(made, stat(1, 2, P, "a", 10), stat(1.5, 4, P, "a", 10))
        self.wrong(made, stat(1, 1.5, P, "a", 10), absent(2, 2.5, P, "a"))  # there, and gone again

    def test_client_that_died(self):
        self.right(create(0, 1, P, "a", 10), unanswered(2, "stat", P, "a"), call(2, 3, "open", P, "a"))

    def test_exclusive(self):
        refused = call(0, 3, "create", P, "a", error=errno.EEXIST, who="m.1")
        self.right(create(0, 3, P, "a", 10), refused)
        self.wrong(create(0, 3, P, "a", 10), create(0, 3, P, "a", 11, who="m.1"))
        self.wrong(refused)
        self.right(create(0, 3, P, "a", 10), call(4, 5, "make", P, "a", found=(10, FILE)))
        self.wrong(create(0, 3, P, "a", 10), call(4, 5, "make", P, "a", found=(11, FILE)))

    def test_inodes_that_nobody_was_told(self):
        made, gone = call(0, 1, "mkdir", P, "a"), call(4, 5, "rmdir", P, "a")
        seen = stat(2, 3, P, "a", 10, DIRECTORY)
        self.right(made, seen, gone, call(6, 7, "mkdir", P, "a"), stat(8, 9, P, "a", 11, DIRECTORY))
        self.wrong(made, seen, gone, call(6, 7, "mkdir", P, "a"), stat(8, 9, P, "a", 10, DIRECTORY))  # the old one
        self.wrong(made, seen, stat(4, 5, P, "a", 11, DIRECTORY))
        self.wrong(made, stat(2, 3, P, "a", 10, SYMLINK))

    def test_directories(self):
        made, opened = call(0, 1, "mkdir", P, "a"), call(2, 3, "open", P, "a", found=(10, DIRECTORY))
        full = create(4, 5, 10, "b", 20)
        self.right(made, opened, full, call(6, 7, "rmdir", P, "a", error=errno.ENOTEMPTY))
        self.wrong(made, opened, full, call(6, 7, "rmdir", P, "a"))
        self.wrong(made, opened, call(6, 7, "rmdir", P, "a", error=errno.ENOTEMPTY))
        self.wrong(made, opened, call(6, 7, "rmdir", P, "a"), create(8, 9, 10, "b", 20))
        self.right(made, opened, call(6, 9, "rmdir", P, "a"), call(6, 9, "create", 10, "b", error=errno.ENOENT, who="m.1"))
        self.wrong(made, opened, call(6, 9, "rmdir", P, "a"), create(6, 9, 10, "b", 20, who="m.1"))

    def test_renames(self):
        made = create(0, 1, P, "a", 10)
        moved = call(2, 5, "rename", P, "a", Q, "b", 0)
        self.right(made, moved, stat(6, 7, Q, "b", 10), absent(6, 7, P, "a"))
        self.wrong(made, moved, stat(6, 7, P, "a", 10))
        self.wrong(made, moved, absent(3, 3.5, P, "a"), absent(4, 4.5, Q, "b"))  # in neither
        self.wrong(made, moved, stat(3, 3.5, Q, "b", 10), stat(4, 4.5, P, "a", 10))  # in both
        other = create(0, 1, Q, "b", 11)
        self.right(made, other, moved, stat(6, 7, Q, "b", 10))
        self.wrong(made, other, call(2, 5, "rename", P, "a", Q, "b", RENAME_NOREPLACE))
        exchanged = call(2, 5, "rename", P, "a", Q, "b", RENAME_EXCHANGE)
        self.right(made, other, exchanged, stat(6, 7, P, "a", 11), stat(6, 7, Q, "b", 10))
        self.wrong(made, other, exchanged, absent(6, 7, P, "a"))

    def test_no_directory_gets_into_itself(self):
        calls = [call(0, 1, "mkdir", P, "a"), call(0, 1, "mkdir", P, "b"), call(2, 3, "open", P, "a", found=(10, DIRECTORY)),
                 call(2, 3, "open", P, "b", found=(11, DIRECTORY)), call(4, 9, "rename", P, "a", 11, "c", 0)]
        self.right(*calls)
        self.wrong(*calls, call(4, 9, "rename", P, "b", 10, "c", 0, who="n.1"))

    def test_links(self):
        made, linked = create(0, 1, P, "a", 10), call(2, 3, "link", 10, Q, "b")
        self.right(made, linked, stat(4, 5, P, "a", 10, links=2), stat(4, 5, Q, "b", 10, links=2))
        self.wrong(made, linked, stat(4, 5, P, "a", 10, links=1))
        self.wrong(made, call(1.2, 1.5, "unlink", P, "a"), linked)

    def test_lists(self):
        made = create(0, 1, P, "a", 10), create(0, 1, P, "b", 11)
        both = ("a", 10, FILE), ("b", 11, FILE)
        self.right(*made, call(2, 5, "list", P, found=both))
        self.wrong(*made, call(2, 5, "list", P, found=both[:1]))
        gone = call(3, 4, "unlink", P, "a"), call(4, 4.5, "unlink", P, "b")
        for found in both, both[:1], both[1:], ():  # a before it went, b after: nobody promises an order
            self.right(*made, *gone, call(2, 5, "list", P, found=found, who="m.1"))
        self.wrong(*made, *gone, call(5, 6, "list", P, found=both[1:]))
        with self.assertRaises(Unexplained):
            self.right(*made, call(2, 5, "list", P, found=both + both[:1]))

    def test_no_answer(self):
        lost = unanswered(0, "create", P, "a")
        self.right(lost, absent(1, 2, P, "a"), stat(3, 4, P, "a", 10))  # late
        self.right(lost, absent(1, 2, P, "a"))  # never
        self.wrong(lost, stat(1, 2, P, "a", 10), absent(3, 4, P, "a"))
        made = create(0, 1, P, "b", 10)
        removed = unanswered(2, "unlink", P, "b"), absent(3, 4, P, "b")
        self.wrong(made, *removed, create(5, 6, P, "b", 11), absent(7, 8, P, "b"))  # twice

    def test_own_mount_is_late_until_the_answer(self):
        calls = [create(0, 1, P, "a", 10), call(2, 9, "unlink", P, "a"), absent(3, 4, P, "a")]
        self.right(*calls, stat(5, 6, P, "a", 10, who="m.1"))
        self.wrong(*calls, stat(5, 6, P, "a", 10, who="o.1"))
        self.wrong(*calls, stat(10, 11, P, "a", 10, who="m.1"))
        opened = call(5, 6, "make", P, "a", found=(10, FILE), who="m.1")
        another = call(4.2, 4.8, "mkdir", P, "a", who="n.0")
        self.right(*calls, another, opened)
        self.wrong(*calls, another, opened._replace(who="o.1"))
        self.wrong(*calls, another, opened._replace(begin=10, end=11))

    def test_errors_of_two_names_are_of_two_moments(self):
        """The kernel finds a before it is moved to b, and then b."""
        calls = [create(0, 1, P, "a", 10), call(2, 9, "rename", P, "a", Q, "b", RENAME_NOREPLACE, who="m.1")]
        self.right(*calls, call(2, 9, "rename", P, "a", Q, "b", RENAME_NOREPLACE, error=errno.EEXIST, who="n.1"))
        self.wrong(*calls, call(10, 11, "rename", P, "a", Q, "b", RENAME_NOREPLACE, error=errno.EEXIST, who="n.1"))
        with self.assertRaises(Unexplained):
            self.right(call(0, 1, "mkdir", P, "a", error=errno.EIO))

    def test_what_is_told_is_little(self):
        calls = [create(10 * i, 10 * i + 1, Q, "c", 100 + i) if i % 2 == 0 else call(10 * i, 10 * i + 1, "unlink", Q, "c")
                 for i in range(100)]
        looks = [absent(10 * i + 5, 10 * i + 6, P, "b") for i in range(100)]
        said = self.wrong(*calls, *looks, create(500, 501, P, "a", 10), absent(502, 503, P, "a"))
        self.assertEqual(3, len(said.splitlines()), said)


if __name__ == "__main__":
    unittest.main()
