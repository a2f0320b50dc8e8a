"""snapshot_changes.py TFS SHARE KEY=DIRECTORY...: tries to change the snapshots of snapshot_stays_whole.sh.

Each DIRECTORY is the same one, on a mount with that kind of key. Each user runs one in SHARE of the commands.
"""

import contextlib
import ctypes
import fcntl
import itertools
import mmap
import os
import stat
import struct
import subprocess
import sys
import traceback
from pathlib import Path

USERS = {"root": (0, 0), "owner": (2001, 3001), "other": (2002, 3002)}
DATA = "home/data"
SNAPSHOTS = f"{DATA}/.snapshots"
ENTRIES = ("file", "link", "symlink", "directory", "empty")
# Who may delete each snapshot. With the key of a single user, everybody is the owner.
DELETERS = {
    "roots": {("full", "root")},
    "owners": {("full", "root"), ("directory", "root"), ("user", "root"), ("user", "other")}
    | {(key, "owner") for key in ("full", "directory", "squash", "user")},
}

GET_FLAGS, SET_FLAGS, GET_EXTENDED, SET_EXTENDED = 0x80086601, 0x40086602, 0x801C581F, 0x401C5820
NO_DUMP, AT_FDCWD, RENAME_EXCHANGE = 0x40, -100, 2
# See ioctls.h, changes.h and tree_step.h.
CHANGE_MARKS, GET_MARKS, OFFER_DIRECTORY, TREE_STEP = 0x4108747A, 0x8004747B, 0x8008747D, 0xD498747E
SEALED, HAS_SNAPSHOTS, UNCHARGED = 1 << 24, 1 << 26, 1 << 27
TREE_STEP_BYTES, COPY, REMOVE, REMOVES_SEALS = 5272, 1, 4, 8
OPEN_ACL = struct.pack("<I", 2) + b"".join(
    struct.pack("<HHi", tag, 7, who) for tag, who in ((1, -1), (2, 2002), (4, -1), (16, -1), (32, -1))
)
USAGE_ERROR = 4
LIBC = ctypes.CDLL(None, use_errno=True)


@contextlib.contextmanager
def opened(path, flags=os.O_RDONLY):
    descriptor = os.open(path, flags)
    try:
        yield descriptor
    finally:
        os.close(descriptor)


def with_open(flags, act):
    def call(path):
        with opened(path, flags) as descriptor:
            act(descriptor)

    return call


def control(path, request, argument):
    with opened(path) as descriptor:
        return fcntl.ioctl(descriptor, request, argument)


def write_mapped(descriptor):
    with mmap.mmap(descriptor, 0) as mapping:
        mapping[0] ^= 1


def exchange(path, other):
    if LIBC.renameat2(AT_FDCWD, os.fsencode(path), AT_FDCWD, os.fsencode(other), RENAME_EXCHANGE) != 0:
        raise OSError(ctypes.get_errno(), path)


def rename_and_back(path):
    os.rename(path, f"{path}.moved")
    os.rename(f"{path}.moved", path)


def unmark(path, mark):
    control(os.path.dirname(path), CHANGE_MARKS, struct.pack("<II256s", mark, 1, os.fsencode(os.path.basename(path))))


def tree_step(work, source, target):
    secrets = [control(path, OFFER_DIRECTORY, bytes(8)) for path in (source, target)]
    os.setxattr(target, "trainfs.allow-changes", secrets[1])
    call = b"".join(secrets) + bytes(28) + bytes([work, REMOVES_SEALS])
    control(target, TREE_STEP, bytearray(call.ljust(TREE_STEP_BYTES, b"\0")))


class Scratch:
    def __init__(self, top):
        self.names = (f"{top}/scratch/{os.getpid()}-{number}" for number in itertools.count())

    def name(self):
        return next(self.names)

    def file(self):
        Path(path := self.name()).write_bytes(b"other")
        return path

    def directory(self):
        os.mkdir(path := self.name())
        return path


def calls_anywhere(scratch):
    """Where one of these succeeds on a parent, the snapshots stay at their paths."""
    return {
        "write": with_open(os.O_WRONLY, lambda file: os.write(file, b"x")),
        "append": with_open(os.O_WRONLY | os.O_APPEND, lambda file: os.write(file, b"x")),
        "O_TRUNC": with_open(os.O_RDONLY | os.O_TRUNC, lambda _: None),
        "O_CREAT": with_open(os.O_WRONLY | os.O_CREAT | os.O_TRUNC, lambda _: None),
        "O_TMPFILE": with_open(os.O_WRONLY | os.O_TMPFILE, lambda _: None),
        "mmap": with_open(os.O_RDWR, write_mapped),
        "fallocate": with_open(os.O_WRONLY, lambda file: os.posix_fallocate(file, 0, 1 << 20)),
        "truncate": lambda path: os.truncate(path, 1),
        "chmod": lambda path: os.chmod(path, 0o777),
        "chown": lambda path: os.lchown(path, *USERS["owner"]),
        "touch": lambda path: os.utime(path, follow_symlinks=False),
        "utimes": lambda path: os.utime(path, (1, 1), follow_symlinks=False),
        "removexattr": lambda path: os.removexattr(path, "user.label"),
        "setxattr": lambda path: os.setxattr(path, "user.new", b"x"),
        "trusted xattr": lambda path: os.setxattr(path, "trusted.new", b"x", follow_symlinks=False),
        "setfacl": lambda path: os.setxattr(path, "system.posix_acl_access", OPEN_ACL),
        "chattr =": lambda path: control(path, SET_FLAGS, bytes(8)),
        "chattr =d": lambda path: control(path, SET_FLAGS, struct.pack("<Q", NO_DUMP)),
        "chattr -p": lambda path: control(path, SET_EXTENDED, struct.pack("<5I8x", 0, 0, 0, 7, 0)),
        "create": lambda path: Path(path, "new-file").touch(),
        "mkdir": lambda path: os.mkdir(f"{path}/new-directory"),
        "mkfifo": lambda path: os.mkfifo(f"{path}/new-fifo"),
        "symlink": lambda path: os.symlink("file", f"{path}/new-symlink"),
        "link into": lambda path: os.link(scratch.file(), f"{path}/new-link"),
        "link": lambda path: os.link(path, scratch.name(), follow_symlinks=False),
        "rename into": lambda path: os.rename(scratch.directory(), f"{path}/new-name"),
        "replace by a file": lambda path: os.rename(scratch.file(), path),
        "replace by a directory": lambda path: os.rename(scratch.directory(), path),
        "rename": rename_and_back,
        "unlink": os.unlink,
        "rmdir": os.rmdir,
        "show snapshots": lambda path: unmark(path, HAS_SNAPSHOTS),
        "charge": lambda path: unmark(path, UNCHARGED),
    }


def calls_that_move(scratch):
    return {
        "move out": lambda path: os.rename(path, scratch.name()),
        "exchange": lambda path: exchange(path, scratch.directory()),
    }


def calls_that_delete(scratch):
    return {
        "unseal": lambda path: unmark(path, SEALED),
        "copy step": lambda path: tree_step(COPY, scratch.directory(), path),
        "remove step": lambda path: tree_step(REMOVE, path, path),
    }


COMMANDS = (
    "setstripe -c 2 {}",
    "setstripe -d {}",
    "migrate -q -c 2 {}",
    "migrate -m 0,1 -d {}",
    "mirror extend {}",
    "mirror split -d {}",
    "project -p 7 -s -r {}",
    "project -C -r {}",
    "tier pin cold {}",
    "mkdir -i 1 {}/remote",
    "clone {data}/.snapshots/roots/file {}",
    "snapshot create {} nested",
    "snapshot restore --delete {} nested",
    "snapshot delete {} nested",
    "rm -rf {}",
)


def targets_of(key, user):
    """Each path, and whether that user could use it to delete a snapshot with full right."""
    deletable = [name for name, deleters in DELETERS.items() if (key, user) in deleters]
    for name in DELETERS:
        yield from ((f"{SNAPSHOTS}/{name}/{entry}", False) for entry in ENTRIES)
        yield f"{SNAPSHOTS}/{name}", name in deletable
    yield SNAPSHOTS, bool(deletable)
    yield from ((parent, False) for parent in (DATA, "home"))


def try_calls(top, key, user):
    scratch = Scratch(top)
    for target, may_delete in targets_of(key, user):
        calls = calls_anywhere(scratch)
        if target.startswith(SNAPSHOTS):
            calls |= calls_that_move(scratch) | ({} if may_delete else calls_that_delete(scratch))
        for name, call in calls.items():
            try:
                call(f"{top}/{target}")
            except OSError:
                continue
            is_forbidden = name in ("rename", "move out", "exchange") and target.startswith(SNAPSHOTS)
            assert not is_forbidden, f"{name} of {target} has succeeded"


def try_commands(top, key, user, tfs, chosen):
    data = f"{top}/{DATA}"
    lines = [line.format(f"{top}/{target}", data=data) for target, _ in targets_of(key, user) for line in COMMANDS]
    lines = lines[chosen] + [f"snapshot restore --delete {data} roots"]
    lines += [f"snapshot delete {data} {name}" for name, deleters in DELETERS.items() if (key, user) not in deleters]
    for line in lines:
        done = subprocess.run([tfs, *line.split()], capture_output=True, timeout=120, check=False)
        assert done.returncode >= 0 and done.returncode != USAGE_ERROR, (line, done)


def check_that_calls_work(top):
    """Each call succeeds on an ordinary file or directory."""
    scratch = Scratch(top)

    def succeeds(call, path):
        os.setxattr(path, "user.label", b"value")
        with contextlib.suppress(OSError):
            call(path)
            return True
        return False

    for name, call in (calls_anywhere(scratch) | calls_that_move(scratch) | calls_that_delete(scratch)).items():
        assert succeeds(call, scratch.file()) or succeeds(call, scratch.directory()), f"{name} never succeeds"


def state_of(path):
    """All but the placement of the data, which may change."""
    status = os.lstat(path)
    fields = ("ino", "mode", "nlink", "uid", "gid", "size", "mtime_ns", "ctime_ns")
    own = [getattr(status, f"st_{field}") for field in fields]
    if stat.S_ISLNK(status.st_mode):
        return {path: [*own, os.readlink(path)]}
    own += [control(path, GET_FLAGS, bytes(8)), control(path, GET_EXTENDED, bytes(28))]
    own += [(name, os.getxattr(path, name)) for name in sorted(os.listxattr(path))]
    if stat.S_ISREG(status.st_mode):
        return {path: [*own, hash(Path(path).read_bytes())]}
    state = {path: [*own, control(path, GET_MARKS, bytes(4))]}
    for name in os.listdir(path):
        state |= state_of(f"{path}/{name}")
    return state


def succeeds_as(user, act, *arguments):
    if (child := os.fork()) != 0:
        return os.waitpid(child, 0)[1] == 0
    try:
        uid, gid = USERS[user]
        os.setgroups([])
        os.setgid(gid)
        os.setuid(uid)
        act(*arguments)
    except BaseException:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)


def main():
    tfs, share, tops = sys.argv[1], int(sys.argv[2]), dict(word.split("=", 1) for word in sys.argv[3:])
    os.umask(0)
    check_that_calls_work(tops["full"])

    def states(key):
        return {path: found for name in DELETERS for path, found in state_of(f"{tops[key]}/{SNAPSHOTS}/{name}").items()}

    def attempt(key, user, act, *more):
        assert succeeds_as(user, act, tops[key], key, user, *more), f"{act.__name__}: {user} with the key '{key}'"
        after = states("full")
        changed = {path: (before.get(path), after.get(path)) for path in before | after}
        changed = {path: pair for path, pair in changed.items() if pair[0] != pair[1]}
        assert not changed, f"{act.__name__}: {user} with the key '{key}' has changed {changed}"

    before = states("full")
    actors = list(itertools.product(tops, USERS))
    for key, user in actors:
        attempt(key, user, try_calls)
    for number, (key, user) in enumerate(actors):
        attempt(key, user, try_commands, tfs, slice(number % share, None, share))
    if share == 1:  # The commands have striped the parents over the MDTs.
        for key, user in actors:
            attempt(key, user, try_calls)


if __name__ == "__main__":
    main()
