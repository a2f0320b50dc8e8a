"""What calls on names say about a tree of directories, for linear_order.py: whether some order of them explains all.

A call that changed something did so at one moment. A call that failed changed nothing; of each name that its error tells
of it looked at some moment during the call, and those may be different moments: the kernel looks names up one by one, and
another client can move a file from the one to the other meanwhile. So do the parts of lstat(2), which finds a file by its
name and then asks for its links. What readdir(3) promises is the same for each name: there at some moment, if it
was listed, and absent at some moment, if not.

Directories are named by their inode numbers, as they are used through descriptors. All of a tree is one object, since renames
and links tie its directories together: what has an order for all has one for each directory.
"""
import bisect
import collections
import errno
import math

from linear_order import Step, contradiction
from tree_view import RENAME_EXCHANGE, RENAME_NOREPLACE

DIRECTORY, FILE, SYMLINK = "directory", "file", "symlink"
GONE = errno.ENOENT, errno.ESTALE  # the latter: another client has removed the directory
NAMES = "abcd"
TOLD_CALLS = 60

# `what` and its arguments: create, make (O_CREAT alone), mkdir, symlink, unlink, rmdir, stat, open (as a directory), find, all
# with (directory, name); link(inode, directory, name); rename(directory, name, directory, name, flags); list(directory).
# `error` is 0 for success, None without an answer, `found` what it told: (inode, kind), for stat (inode, kind, links), for
# list ((name, inode, kind), ...). `end` is infinite without an answer.
Call = collections.namedtuple("Call", "who begin end what arguments error found", defaults=(0, None))


class Unexplained(Exception):
    """A call with an error that it cannot have."""


class Tree:
    """Which inode has which name. Never changes. Inodes that no call has told yet have negative numbers."""
    __slots__ = "names", "hash"

    def __init__(self, names):
        self.names, self.hash = names, hash(frozenset(names.items()))

    def __hash__(self):
        return self.hash

    def __eq__(self, other):
        return self.hash == other.hash and self.names == other.names

    def but(self, *changes):
        """(directory, name), inode or None"""
        names = dict(self.names)
        for place, inode in changes:
            if inode is None:
                del names[place]
            else:
                names[place] = inode
        return Tree(names)

    def links(self, inode):
        return sum(each == inode for each in self.names.values())

    def is_empty(self, directory):
        return not any(parent == directory for parent, _ in self.names)

    def is_above(self, above, directory):
        """Or the same."""
        while directory is not None and directory != above:
            directory = next((parent for (parent, _), inode in self.names.items() if inode == directory), None)
        return directory is not None


class History:
    """Calls in a tree that began empty, with the directories `tops`, which stay."""

    def __init__(self, tops, calls):
        self.tops, self.calls = frozenset(tops), calls
        self.renames = [call for call in calls if call.what == "rename" and not call.error]
        self.changes = collections.defaultdict(lambda: collections.defaultdict(list))  # mount -> process -> in their order
        for call in sorted(calls, key=lambda call: call.begin):
            if call.what in CHANGES and call.error == 0:
                self.changes[mount(call)][call.who].append(call)
        self.kinds = {inode: DIRECTORY for inode in tops}
        self.first_seen = {}  # inode -> end of the first call that told of it
        self.made_after = {}  # inode of our own -> begin of the call that made it
        for call in calls:
            for inode, kind, *_ in told_by(call):
                if self.kinds.setdefault(inode, kind) != kind:
                    raise Unexplained(f"inode {inode} was a {self.kinds[inode]}: {told(call)}")
                self.first_seen[inode] = min(self.first_seen.get(inode, math.inf), call.end)

    def contradiction(self):
        """In words, calls of which no order explains all, the last of them the first that is inexplicable; None: there is an
        order."""
        steps = [step for number, call in enumerate(self.calls) for step in self.steps(call, -1 - number)]
        steps = contradiction(steps, Tree({}))
        if steps is None:
            return None
        places = {place for step in steps if step.looks or step is steps[-1] for place in self.places(step.call)}
        calls = [step.call for step in steps if step is steps[-1] or places.intersection(self.places(step.call))]
        last = calls[-1].end
        return "\n".join(["no order explains these (milliseconds before the last was answered):",
                          *(f"  {(call.begin - last) * 1000:9.2f} to {(call.end - last) * 1000:9.2f}  {told(call)}"
                            for call in dict.fromkeys(calls[-TOLD_CALLS:]))])

    def steps(self, call, number):
        if not call.error and call.found is None and call.what not in CHANGES:  # its client died
            return []
        if call.error:
            looks = [lambda tree, look=look: tree if look(tree) else None for look in self.reasons(call)]
        elif call.what in CHANGES:
            begin = self.as_cached_since(call) if call.what == "make" else call.begin  # it may open what is there
            return [Step(begin, call.end, getattr(self, call.what)(call, number), call=call, idle=self.may_be_idle(call))]
        else:
            looks = getattr(self, call.what)(call)
        begin = self.as_cached_since(call)
        return [Step(begin, call.end, look, looks=True, call=call) for look in looks]

    def as_cached_since(self, call):
        """While a change is under way, its own mount shows names as they were, from the kernel's cache, also when other mounts
        see the new ones already: so the moment that the call saw may be any since that change began."""
        begin, places = call.begin, set(self.places(call))
        for changes in self.changes[mount(call)].values():
            at = bisect.bisect_left(changes, call.end, key=lambda change: change.begin) - 1
            while at >= 0 and changes[at].end > call.begin:
                if call.what == "stat" or places.intersection(self.places(changes[at])):
                    begin = min(begin, changes[at].begin)
                at -= 1
        return begin

    # -- what changes something --

    def make_inode(self, call, number, kind):
        if call.found:
            return call.found[0]
        self.kinds[number], self.made_after[number] = kind, call.begin
        return number

    def entered(self, place, inode):
        def act(tree):
            return tree.but((place, inode)) if place not in tree.names and self.is_there(tree, place[0]) else None
        return act

    def create(self, call, number):
        return self.entered(call.arguments, self.make_inode(call, number, FILE))

    def mkdir(self, call, number):
        return self.entered(call.arguments, self.make_inode(call, number, DIRECTORY))

    def symlink(self, call, number):
        return self.entered(call.arguments, self.make_inode(call, number, SYMLINK))

    def make(self, call, number):
        """O_CREAT without O_EXCL opens what is there."""
        inode = self.make_inode(call, number, FILE)
        enter, see = self.entered(call.arguments, inode), self.sees(call.arguments, inode)

        def act(tree):
            if call.arguments not in tree.names:
                return enter(tree)
            return see(tree) if call.found else tree
        return act

    def link(self, call, _):
        inode, *place = call.arguments
        enter = self.entered(tuple(place), inode)
        return lambda tree: enter(tree) if tree.links(inode) else None

    def unlink(self, call, _):
        place = call.arguments
        return lambda tree: tree.but((place, None)) if self.kind(tree, place) in (FILE, SYMLINK) else None

    def rmdir(self, call, _):
        place = call.arguments

        def act(tree):
            return tree.but((place, None)) if self.kind(tree, place) == DIRECTORY and tree.is_empty(tree.names[place]) else None
        return act

    def rename(self, call, _):
        parent, name, to_parent, to_name, flags = call.arguments
        old, new = (parent, name), (to_parent, to_name)

        def act(tree):
            moved, there = tree.names.get(old), tree.names.get(new)
            if moved is None or not self.is_there(tree, to_parent) or self.is_into_itself(tree, moved, to_parent):
                return None
            if flags == RENAME_EXCHANGE:
                fits = there is not None and not self.is_into_itself(tree, there, parent)
                return tree.but((old, there), (new, moved)) if fits else None
            if there is None:
                return tree.but((old, None), (new, moved))
            if flags == RENAME_NOREPLACE:
                return None
            if there == moved:
                return tree
            if self.kinds[moved] == DIRECTORY:
                fits = self.kinds[there] == DIRECTORY and tree.is_empty(there)
            else:
                fits = self.kinds[there] != DIRECTORY
            return tree.but((old, None), (new, moved)) if fits else None
        return act

    def may_be_idle(self, call):
        """A rename of a file to another name of the same file does nothing. The kernel looks up the one name and then the
        other: if another client moves the file from here to there in between, both are."""
        if call.what != "rename" or call.error != 0:
            return False
        new = call.arguments[2:4]
        return any(mount(other) != mount(call) and other.begin < call.end and call.begin < other.end and new in self.places(other)
                   for other in self.renames)

    def may_be_miscounted(self, inode, call):
        """Who removes a name takes a link off the file that his kernel knows by it, even if another client has just put another
        one there. The kernel links no file that has none, as it counts, until it asks again."""
        had = {place for other in self.calls for place in places_told(other, inode)}
        return any(mount(other) == mount(call) and other.begin < call.end and had.intersection(self.places(other))
                   for other in self.calls if other.what in ("unlink", "rename") and other.error == 0)

    def is_there(self, tree, directory):
        return directory in self.tops or directory in tree.names.values()

    def is_into_itself(self, tree, inode, directory):
        return self.kinds[inode] == DIRECTORY and tree.is_above(inode, directory)

    def kind(self, tree, place):
        return self.kinds.get(tree.names.get(place))

    # -- what looks --

    def sees(self, place, inode):
        """It has that name; if nobody has told yet which inode has it, it can be this one."""
        def look(tree):
            there = tree.names.get(place)
            if there == inode:
                return tree
            if there is None or there >= 0 or not self.can_be(there, inode) or tree.links(inode):
                return None
            return Tree({each: inode if known == there else known for each, known in tree.names.items()})
        return look

    def can_be(self, unknown, inode):
        """What was told before the one was made is another."""
        return self.kinds[unknown] == self.kinds[inode] and self.first_seen[inode] >= self.made_after[unknown]

    def stat(self, call):
        inode, kind, links = call.found
        looks = [self.sees(call.arguments, inode)]
        if kind != DIRECTORY and links:  # removed between the two parts it has none
            looks.append(lambda tree: tree if tree.links(inode) == links else None)
        return looks

    def open(self, call):
        return [self.sees(call.arguments, call.found[0])]

    find = open

    def list(self, call):
        directory, = call.arguments
        there = {name: inode for name, inode, _ in call.found}
        if len(there) != len(call.found):
            raise Unexplained(f"a name twice: {told(call)}")
        if unknown := there.keys() - set(NAMES):
            raise Unexplained(f"{sorted(unknown)} was never made: {told(call)}")
        return [self.sees((directory, name), there[name]) if name in there else
                lambda tree, place=(directory, name): None if place in tree.names else tree for name in NAMES]

    # -- errors --

    def reasons(self, call):
        """Conditions, each of which held at some moment of the call."""
        what, places, error = call.what, self.places(call), call.error
        if error == errno.ELOOP or error == errno.ESTALE and what != "list":
            return [self.is_stale(call, places)]
        if what == "list" and error in GONE:
            return [lambda tree: not self.is_there(tree, call.arguments[0])]
        if what == "link" and error in GONE:
            inode, directory, _ = call.arguments
            miscounted = self.may_be_miscounted(inode, call)
            return [lambda tree: miscounted or not tree.links(inode) or not self.is_there(tree, directory)]
        if what in MAKES and error in GONE:
            return [lambda tree: not self.is_there(tree, call.arguments[0])]
        if what == "rename" and error in GONE:
            old, new, flags = *places, call.arguments[4]
            return [lambda tree: old not in tree.names or not self.is_there(tree, new[0]) or
                    flags == RENAME_EXCHANGE and new not in tree.names]
        if error in GONE:
            return [lambda tree: places[0] not in tree.names]
        if what in (*MAKES, "link") and error == errno.EEXIST or \
           what == "rename" and error == errno.EEXIST and call.arguments[4] == RENAME_NOREPLACE:
            return [lambda tree, place=place: place in tree.names for place in places]
        if reasons := self.reasons_of_kinds(call, places):
            return reasons
        raise Unexplained(f"an error that it cannot have: {told(call)}")

    def is_stale(self, call, places):
        """The name leads to a directory that another client has moved, or what it led to was removed, see trainfs(7)."""
        def is_loop(tree, place):
            return self.kind(tree, place) == DIRECTORY or call.what == "make" and self.kind(tree, place) == SYMLINK

        def is_gone(tree, place):
            return not self.is_there(tree, place[0]) or call.what == "make" and place not in tree.names or \
                call.what == "link" and not tree.links(call.arguments[0])
        return lambda tree: any(is_loop(tree, place) or call.error == errno.ESTALE and is_gone(tree, place) for place in places)

    def reasons_of_kinds(self, call, places):
        def is_of(place, *kinds):
            return lambda tree: self.kind(tree, place) in kinds

        def is_full(place):
            return lambda tree: self.kind(tree, place) == DIRECTORY and not tree.is_empty(tree.names[place])
        first, last = places[0], places[-1]
        match call.what, call.error:
            case "unlink" | "make", errno.EISDIR:
                return [is_of(first, DIRECTORY)]
            case "rmdir" | "open", errno.ENOTDIR:
                return [is_of(first, FILE, SYMLINK)]
            case "rmdir", errno.ENOTEMPTY:
                return [is_full(first)]
            case "rename", errno.ENOTDIR:
                return [is_of(first, DIRECTORY), is_of(last, FILE, SYMLINK)]
            case "rename", errno.EISDIR:
                return [is_of(first, FILE, SYMLINK), is_of(last, DIRECTORY)]
            # What is above a directory that others have moved the kernel does not know, see trainfs(7).
            case "rename", errno.ENOTEMPTY:
                return [lambda tree: first in tree.names, is_full(last) if first[0] in self.tops else is_of(last, DIRECTORY)]
            case "rename", errno.EINVAL:
                moved = [(first, last[0]), (last, first[0])][:2 if call.arguments[4] == RENAME_EXCHANGE else 1]
                return [lambda tree: any(self.kind(tree, place) == DIRECTORY and to not in self.tops for place, to in moved)]
        return None

    @staticmethod
    def places(call):
        """(directory, name) of each that the call names."""
        if call.what == "rename":
            return [call.arguments[:2], call.arguments[2:4]]
        if call.what == "list":
            return [(call.arguments[0], name) for name in NAMES]
        return [call.arguments[-2:]]


MAKES = "create", "make", "mkdir", "symlink"
CHANGES = *MAKES, "link", "unlink", "rmdir", "rename"


def told_by(call):
    """(inode, kind, ...) of all that a call told of."""
    if call.error != 0 or call.found is None:
        return []
    return [each[1:] for each in call.found] if call.what == "list" else [call.found]


def places_told(call, inode):
    """Where it was, by what the call told."""
    if call.what == "list":
        return [(call.arguments[0], name) for name, found, _ in call.found or () if found == inode]
    return [call.arguments] if call.found and call.found[0] == inode else []


def mount(call):
    return call.who.split(".")[0]


def told(call):
    outcome = "no answer" if call.error is None else errno.errorcode.get(call.error, call.error) if call.error else \
        "done" if call.found is None else call.found
    return f"{call.who}: {call.what}{call.arguments} -> {outcome}"
