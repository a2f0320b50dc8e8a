"""Applies each operation to two equal trees: to one through the mount, and to the other through the library."""

import collections
import contextlib
import ctypes
import errno
import os
import random
import stat
import struct
import sys

import trainfs

MDS, MNT, SEED, ROUNDS = sys.argv[1], sys.argv[2], int(sys.argv[3]), int(sys.argv[4])
STEPS = 600
USERS = [(0, 0, ()), (1001, 2001, ()), (1002, 2002, (2001,)), (1003, 2003, (2002, 2004))]
UIDS, GIDS = [0, 1001, 1002, 1003], [0, 2001, 2002, 2003, 2004]
ACL, DEFAULT_ACL = "system.posix_acl_access", "system.posix_acl_default"
XATTRS = ["user.a", "user.a", "trusted.a", "security.a", "other.a", ACL, DEFAULT_ACL]
LIBC = ctypes.CDLL(None, use_errno=True)
rng = random.Random(SEED)


class Mount:
    """The interface of a volume, over the current directory."""

    def __getattr__(self, name):
        return getattr(os, name)

    def open(self, path, flags, mode):
        descriptor = os.open(path, flags, mode)
        if stat.S_ISDIR(os.fstat(descriptor).st_mode):
            os.close(descriptor)
            raise IsADirectoryError(errno.EISDIR, "the library opens only regular files")
        return open(descriptor, "wb" if flags & os.O_ACCMODE else "rb", buffering=0)

    def rename(self, source, target, flags):
        if LIBC.renameat2(-100, source.encode(), -100, target.encode(), flags):
            raise OSError(ctypes.get_errno(), "renameat2")

    def link(self, source, target):
        os.link(source, target, follow_symlinks=False)

    def access(self, path, mode):
        return os.access(path, mode, effective_ids=True)

    def getxattr(self, path, name):
        return os.fsdecode(os.getxattr(path, name))


@contextlib.contextmanager
def acting_as(uid, gid, groups):
    os.setgroups(groups)
    os.setegid(gid)
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)


def random_mode():
    usual = rng.choice([0o777, 0o777, 0o777, 0o777, 0o775, 0o755, 0o750, 0o711, 0o666, 0o644, rng.randrange(0o1000)])
    return usual | rng.choice([0, 0, 0, stat.S_ISVTX, stat.S_ISVTX, stat.S_ISGID, stat.S_ISUID])


def random_acl():
    none = 0xFFFFFFFF
    tags = [(1, none), (2, rng.choice(UIDS)), (4, none), (8, rng.choice(GIDS)), (16, none), (32, none)]
    return struct.pack("<I", 2) + b"".join(
        struct.pack("<HHI", tag, rng.choice([7, 7, 5, 6, 1, 0]), id) for tag, id in tags
    )


def random_path(new=0.1):
    names = rng.choices(["d", "e", "f", "g", "l", "n", "."], [6, 5, 4, 3, 2, 2, 0.3], k=rng.choice([1, 1, 2, 2, 2, 3]))
    if rng.random() < 0.6:
        names[:-1] = rng.choices("de", k=len(names) - 1)
    if rng.random() < new:
        names[-1] = rng.choice("nopq")
    return rng.choice([""] * 20 + ["d/../"]) + "/".join(names) + rng.choice([""] * 15 + ["/"])


def use_file(system, path, flags, mode):
    with system.open(path, flags, mode) as file:
        return file.write(b"data") if flags & os.O_ACCMODE else file.read()


def attributes(status):
    return oct(status.st_mode), status.st_uid, status.st_gid, status.st_size if stat.S_ISREG(status.st_mode) else 0


def random_operation():
    path, other, mode, name = random_path(), random_path(new=0.5), random_mode(), rng.choice(XATTRS)
    value = random_acl() if name in (ACL, DEFAULT_ACL) else b"value"
    flags = rng.choice([os.O_RDONLY, os.O_WRONLY, os.O_RDWR])
    for flag in os.O_CREAT, os.O_EXCL, os.O_TRUNC, os.O_APPEND, os.O_NOFOLLOW, os.O_NOATIME:
        flags |= flag if rng.random() < (0.4 if flag == os.O_CREAT else 0.15) else 0
    uid, gid = rng.choice([-1, -1, *UIDS]), rng.choice([-1, *GIDS])
    how, times, wanted, target = (
        rng.choice([0, 0, 1, 2]),
        rng.choice([None, (1, 2)]),
        rng.randrange(8),
        rng.choice("defg"),
    )
    operations = [
        ("open", lambda system: use_file(system, path, flags, mode), 5),
        ("stat", lambda system: attributes(system.stat(path)), 1),
        ("lstat", lambda system: attributes(system.lstat(path)), 1),
        ("access", lambda system: system.access(path, wanted), 1),
        ("listdir", lambda system: sorted(system.listdir(path)), 1),
        ("readlink", lambda system: system.readlink(path), 0.5),
        ("mkdir", lambda system: system.mkdir(path, mode), 1.5),
        ("symlink", lambda system: system.symlink(target, path), 0.5),
        ("link", lambda system: system.link(path, other), 2),
        ("unlink", lambda system: system.unlink(path), 1),
        ("rmdir", lambda system: system.rmdir(path), 1),
        ("rename", lambda system: system.rename(path, other, how), 3),
        ("chmod", lambda system: system.chmod(path, mode), 1),
        ("chown", lambda system: system.chown(path, uid, gid), 1.5),
        ("utime", lambda system: system.utime(path, times), 1),
        ("truncate", lambda system: system.truncate(path, 2), 1),
        ("setxattr", lambda system: system.setxattr(path, name, value), 2),
        ("getxattr", lambda system: system.getxattr(path, name), 2),
        ("removexattr", lambda system: system.removexattr(path, name), 1),
    ]
    kind, operation, _ = rng.choices(operations, [each[2] for each in operations])[0]
    return kind, operation, f"{path=} {other=} mode={mode:o} flags={flags:o} {name=} {uid=} {gid=} {how=} {times=}"


def outcome(operation, system):
    try:
        return "done", operation(system)
    except OSError as error:
        return errno.errorcode[error.errno], None


def populate(trees):
    for directory in "", "d/", "e/", "d/d/", "d/e/", "e/d/":
        for name in [directory] if not directory else [directory, directory + "f", directory + "g"]:
            mode, owner, acl = random_mode(), (rng.choice(UIDS), rng.choice(GIDS)), random_acl()
            has_acl = name and rng.random() < 0.3
            for path in (f"{tree}/{name}" for tree in trees):
                os.mkdir(path) if name == directory else os.mknod(path)
                os.chown(path, *owner)
                os.chmod(path, mode if name else 0o1777)
                if has_acl:
                    os.setxattr(path, ACL, acl)
        target, owner = rng.choice(["f", "d", "n", "l"]), rng.choice(UIDS)
        for tree in trees:
            os.symlink(target, f"{tree}/{directory}l")
            os.lchown(f"{tree}/{directory}l", owner, -1)


def describe(tree):
    paths = [os.path.join(top, name) for top, directories, files in os.walk(tree) for name in directories + files]
    xattrs = lambda path: {each: os.getxattr(path, each) for each in os.listxattr(path, follow_symlinks=False)}  # noqa: E731
    return {path[len(tree) :]: (attributes(os.lstat(path)), xattrs(path)) for path in paths}


os.umask(0o002)
seen = collections.Counter()
with trainfs.Volume(MDS, "trainfs") as shared:
    volumes = [shared.as_user(*user) for user in USERS]
    for number in range(ROUNDS):
        trees = [f"{MNT}/kernel{number}", f"{MNT}/library{number}"]
        populate(trees)
        os.chdir(trees[0])
        for volume in volumes:
            volume.chdir(f"/library{number}")
        for step in range(STEPS):
            who, (kind, operation, details) = rng.choices(range(len(USERS)), [1, 3, 3, 3])[0], random_operation()
            with acting_as(*USERS[who]):
                expected = outcome(operation, Mount())
            got = outcome(operation, volumes[who])
            if kind == "rename" and got[0] == "ENOTDIR" and expected[0] in ("ENOTEMPTY", "EINVAL"):
                got = expected  # Kernels differ in which they check first: a slash at the end, or the ancestry.
            assert got == expected, (
                f"round {number}, step {step}: {kind} by {USERS[who]}, {details}: {got}, mount {expected}"
            )
            seen[kind, expected[0]] += 1
        expected, got = map(describe, trees)
        assert got == expected, {
            name: (got.get(name), each) for name, each in expected.items() if got.get(name) != each
        }

print(
    sum(seen.values()),
    "operations;",
    sum(n for (_, result), n in seen.items() if result in ("EACCES", "EPERM")),
    "refused",
)
for kind in "open", "rename", "chown", "utime", "setxattr":
    assert all(seen[kind, result] for result in ("done", "EACCES", "EPERM")), (kind, seen)
