"""What applications do in a tree. A step is one or more calls, each a method of a view with its arguments."""

import fcntl
import os

from random_steps import KEEP_SIZE, PUNCH_HOLE
from tree_view import RENAME_EXCHANGE, RENAME_NOREPLACE, USER

from .base import Kind

DIRECTORIES = ("p", "q", "p/q", "q/p")
FILES = ("a", "q/a", "b", "p/a", "q/b", "p/q/a")
HANDLES, MAPPINGS = 3, 2  # of each client
BOUNDARIES = (0, 0, 1, 4095, 4096, 65535, 65536, 131072, 262144, 1 << 20)

LOGS, SHARDS, SPARSE = ("log0", "log1", "log2"), ("shard0", "shard1", "shard2"), "sparse"
LOG_BYTES, SHARD_BYTES, SPARSE_BYTES = 1_000_000, 1_500_000, 62 << 20


class Picker:
    """Draws arguments. Most steps meet in one file, which changes now and then."""

    def __init__(self, random, with_set_id):
        self.random, self.choice = random, random.choice
        self.modes = (0o666, 0o666, 0o666, 0o644) + (0o4777, 0o2777) * with_set_id
        self.focus, self.writes = FILES[0], 0

    def path(self):
        if self.random.random() < 0.02:
            self.focus = self.choice(FILES[:2] * 3 + FILES)
        return self.focus if self.random.random() < 0.75 else self.any_path()

    def any_path(self):
        return self.choice(FILES)

    def directory(self):
        return self.choice(DIRECTORIES)

    def mode(self):
        return self.choice(self.modes)

    def handle(self):
        return self.choice((0, 0, *range(HANDLES)))

    def mapping(self):
        return self.choice((0, 0, *range(MAPPINGS)))

    def offset(self):
        return self.choice((self.choice(BOUNDARIES), self.random.randrange(self.choice((10_000, 400_000)))))

    def length(self):
        limit = self.choice((100, 5000, 200_000) * 5 + (1 << 20,))
        return self.choice((4096, 65536)) if self.random.random() < 0.25 else self.random.randint(1, limit)

    def tag(self):
        self.writes += 1
        return self.writes


class Step(Kind):
    share = 0.8
    weight = 2
    arguments = ()  # each is the name of a method of Picker, or a tuple of values

    def calls(self, pick):
        values = (getattr(pick, each)() if isinstance(each, str) else pick.choice(each) for each in self.arguments)
        return [(self.name.replace("-", "_"), *values)]


class TreeStep(Step):
    """A step in the trees whose files and names keep changing."""


class DatasetStep(Step):
    """A step in the tree whose files mostly rest, so that clients cache them and any replica serves them."""

    share = 1


class Open(TreeStep):
    share = 1
    weight = 14
    flags = (os.O_RDWR | os.O_CREAT,) * 6 + (os.O_RDONLY, os.O_WRONLY, os.O_WRONLY | os.O_APPEND)
    flags += tuple(os.O_RDWR | flag for flag in (os.O_TRUNC, os.O_APPEND, os.O_DSYNC))
    arguments = "handle", "path", flags, (0o666,)


class Close(TreeStep):
    weight = 3
    arguments = ("handle",)


class Pwrite(TreeStep):
    share = 1
    weight = 24
    arguments = "handle", "tag", "length", "offset"


class Pread(TreeStep):
    share = 1
    weight = 20
    arguments = "handle", "length", "offset"


class SharedPwrite(TreeStep):
    weight = 8
    arguments = "handle", "tag", "length", "offset"


class SharedPread(TreeStep):
    weight = 8
    arguments = "handle", "length", "offset"


class Write(TreeStep):
    weight = 5
    arguments = "handle", "tag", "length"


class Read(TreeStep):
    weight = 3
    arguments = "handle", "length"


class Seek(TreeStep):
    arguments = "handle", "offset", (os.SEEK_SET, os.SEEK_SET, os.SEEK_END)


class Ftruncate(TreeStep):
    weight = 5
    arguments = "handle", "offset"


class Fallocate(TreeStep):
    weight = 4
    arguments = "handle", (0, KEEP_SIZE | PUNCH_HOLE), "offset", "length"


class Copy(TreeStep):
    arguments = "handle", "handle", "length", "offset", "offset"


class Fsync(TreeStep):
    weight = 3
    arguments = ("handle",)


class Fstat(TreeStep):
    weight = 6
    arguments = ("handle",)


class DropPages(TreeStep):
    arguments = ("handle",)


class Fork(TreeStep):
    weight = 0.5
    arguments = ((True, False),)


class Flock(TreeStep):
    arguments = "handle", (fcntl.LOCK_SH, fcntl.LOCK_EX, fcntl.LOCK_UN)


class RangeLock(TreeStep):
    arguments = "handle", (fcntl.F_RDLCK, fcntl.F_WRLCK, fcntl.F_UNLCK), (0, 10), (0, 5, 10)


class Map(TreeStep):
    weight = 3
    arguments = "mapping", "path", (os.O_RDONLY, os.O_RDWR, os.O_RDWR)


class Unmap(TreeStep):
    weight = 1
    arguments = ("mapping",)


class Load(TreeStep):
    weight = 8
    arguments = "mapping", "offset", "length"


class Store(TreeStep):
    weight = 5
    arguments = "mapping", "offset", "tag", "length"


class WriteFile(TreeStep):
    weight = 6
    arguments = "path", (0, os.O_TRUNC, os.O_TRUNC, os.O_APPEND, os.O_CREAT | os.O_EXCL), "tag", "length"


class ReadFile(TreeStep):
    share = 1
    weight = 8
    arguments = ("path",)


class Truncate(TreeStep):
    share = 1
    weight = 4
    arguments = "path", "offset"


class Stat(TreeStep):
    weight = 6
    arguments = ("path",)


class Lstat(TreeStep):
    arguments = ((*FILES, *DIRECTORIES),)


class List(TreeStep):
    share = 1
    weight = 4
    arguments = ((".", *DIRECTORIES),)


class ListOpen(TreeStep):
    weight = 1


class Unlink(TreeStep):
    share = 1
    arguments = ("any_path",)


class Link(TreeStep):
    arguments = "path", "any_path"


class Symlink(TreeStep):
    weight = 1
    arguments = ("a", "q/a"), FILES[2:]


class Readlink(TreeStep):
    weight = 1
    arguments = (FILES[2:],)


class Rename(TreeStep):
    arguments = "any_path", "any_path", (0, 0, RENAME_NOREPLACE, RENAME_EXCHANGE)


class Mkdir(TreeStep):
    share = 1
    arguments = "directory", (0o777,)


class Rmdir(TreeStep):
    weight = 1
    arguments = ("directory",)


class Chmod(TreeStep):
    arguments = "path", "mode"


class Chown(TreeStep):
    weight = 1
    arguments = "path", (0, USER), (0, USER)


class Touch(TreeStep):
    weight = 1
    arguments = ("path",)


class Setxattr(TreeStep):
    arguments = "path", ("user.a", "user.b"), (b"", b"short", b"long" * 10), (0, 0, os.XATTR_CREATE)


class Getxattr(TreeStep):
    arguments = "path", ("user.a", "user.b")


class Removexattr(TreeStep):
    weight = 1
    arguments = "path", ("user.a", "user.b")


class RenameDirectory(TreeStep):
    weight = 0.3

    def calls(self, pick):
        return [("rename", pick.directory(), pick.directory(), pick.choice((0, RENAME_EXCHANGE)))]


class Churn(TreeStep):
    """Enough creates and unlinks in a row for async_dirops to queue them."""

    weight = 0.4

    def calls(self, pick):
        paths = [f"scratch/{number}" for number in range(10)]
        creates = [("write_file", path, os.O_CREAT, pick.tag(), 100) for path in paths]
        return [("mkdir", "scratch", 0o777), *creates, *(("unlink", path) for path in pick.random.sample(paths, 8))]


class ListChurn(TreeStep):
    weight = 0.4

    def calls(self, pick):
        return [("read_file", f"scratch/{pick.random.randrange(10)}"), ("list", "scratch")]


class ReadShard(DatasetStep):
    weight = 20

    def calls(self, pick):
        return [("read_file", pick.choice(SHARDS * 2 + LOGS))]


class ReadSample(DatasetStep):
    weight = 30
    call = "pread"

    def calls(self, pick):
        handle = pick.handle()
        reopen = [("open", handle, pick.choice(SHARDS + LOGS), os.O_RDONLY, 0)] * (pick.random.random() < 0.3)
        return [*reopen, (self.call, handle, pick.length(), pick.random.randrange(SHARD_BYTES))]


class ReadSharedSample(DatasetStep):
    weight = 8
    call = "shared_pread"
    calls = ReadSample.calls


class RewriteShard(DatasetStep):
    weight = 1

    def calls(self, pick):
        return [("write_file", pick.choice(SHARDS), pick.choice((0, os.O_TRUNC)), pick.tag(), SHARD_BYTES)]


class UpdateLog(DatasetStep):
    """Changes a file's header and appends to it, as HDF5 and SQLite do."""

    weight = 4

    def calls(self, pick, path=None):
        path = path or pick.choice(LOGS)
        return [("update", path, pick.tag(), 100, 0), ("write_file", path, os.O_APPEND, pick.tag(), 100)]


class Scan(DatasetStep):
    """Fills the caches, so that they evict data and reuse memory."""

    share = 0.5
    weight = 0.5
    arguments = ((SPARSE,),)
