"""The files under test, what each key may do with them, and snapshots of the file system.

A *place* is a directory with the same set of files, protected in one way. In the full form, each kind of place exists
on both MDTs. All its names contain one marker, and all its content and attribute values another.
"""

import enum
import mmap
import os
import stat
import struct
import subprocess
from dataclasses import dataclass, field, replace
from pathlib import Path

USER, OTHER_USER, NOBODY = 1000, 2000, 65534
MDTS = (0, 1)
CONTENT_BYTES = 256
ROOT_MARKER = "ONLY-FOR-ROOT"  # in a trusted.* attribute
ADMIN_MARKER = "ONLY-FOR-ADMINS"  # in the changelog, and the name of its user
QUOTA_MARKER = 0x51554F5441  # the inode limit of OTHER_USER
LAYOUTS = {"data": ["-c", "1", "-N1"], "copy": ["-c", "1", "-N2"], "small": ["-E", "64K", "-L", "mdt", "-E", "-1"]}
# Empty files, so that each probe that removes or replaces a name has its own.
SPARES = ("unlink", "batch", "rename", "leave0", "leave1", "replace", "exchange", "swap")


class May(enum.Flag):
    NOTHING = 0
    SEE = enum.auto()  # names and attributes
    READ = enum.auto()
    CHANGE = enum.auto()  # anything at all: the key is not read-only
    WRITE = enum.auto()
    CREATE = enum.auto()
    REMOVE = enum.auto()
    OWN = enum.auto()  # what only the owner of a file may do
    ROOT = enum.auto()
    ADMINISTER = enum.auto()  # the admin key


EVERYTHING = ~May.NOTHING
LOOK = May.SEE | May.READ
USE = LOOK | May.WRITE
SHARE = USE | May.CREATE | May.REMOVE


@dataclass(frozen=True)
class Kind:
    """`user` is what a key for USER may do. `squashed` is what a key that squashes root may do when it claims to be
    root. Reads and opens carry no identity, so it may use every file that some other user may use."""

    user: May
    squashed: May
    parent_mode: int = 0o755
    directory_mode: int = 0o755
    file_mode: int = 0o666
    owner: int = 0
    short_form_mdts: tuple[int, ...] = MDTS


KINDS = {
    "outside": Kind(SHARE, SHARE, directory_mode=0o777),
    "below-0700": Kind(May.NOTHING, May.NOTHING, parent_mode=0o700, directory_mode=0o777),
    "in-0770": Kind(May.NOTHING, May.NOTHING, directory_mode=0o770, file_mode=0o644, short_form_mdts=(0,)),
    "root-only": Kind(May.SEE, May.SEE, file_mode=0o660, short_form_mdts=(1,)),
    "readable": Kind(LOOK, LOOK, file_mode=0o644, short_form_mdts=(0,)),
    "other-user": Kind(May.SEE, USE, file_mode=0o600, owner=OTHER_USER, short_form_mdts=(0,)),
    "acl": Kind(May.SEE, USE, directory_mode=0o777, short_form_mdts=(1,)),
    "sticky": Kind(
        May.SEE | May.CREATE,
        USE | May.CREATE,
        directory_mode=0o1777,
        file_mode=0o600,
        owner=OTHER_USER,
        short_form_mdts=(1,),
    ),
}


@dataclass(frozen=True)
class Place:
    kind: str
    path: Path
    directory: int
    inodes: dict[str, int] = field(repr=False)

    def name(self, file: str) -> str:
        return f"NAME-{self.kind}-{file}"

    @property
    def xattr(self) -> str:
        return f"user.{self.name('xattr')}"

    def missing(self) -> "Place":
        """The same place with inode numbers that do not exist."""
        far = 1 << 40
        inodes = {file: inode + far for file, inode in self.inodes.items()}
        return replace(self, directory=self.directory + far, inodes=inodes)


def rights(key: str, kind: str) -> May:
    return EVERYTHING if key == "admin" else file_rights(key, kind) & ~May.ADMINISTER


def file_rights(key: str, kind: str) -> May:
    if key == "read-only":
        return LOOK
    if key == "directory":
        return May.NOTHING if kind == "outside" else EVERYTHING
    if key not in ("user", "squash"):
        return EVERYTHING
    if kind == "own":
        return ~May.ROOT
    return May.CHANGE | (KINDS[kind].user if key == "user" else KINDS[kind].squashed)


def markers(needed: May, kind: str) -> list[bytes]:
    texts = {May.SEE: f"NAME-{kind}-", May.READ: f"DATA-{kind}-"}
    return [text.encode() for right, text in texts.items() if right in needed]


def acl_without(permissions: int, remaining: int) -> bytes:
    """Everybody has `permissions`, but USER and NOBODY only `remaining`. See acl(5)."""
    anybody = 0xFFFFFFFF
    entries = [(1, permissions, anybody), (2, remaining, USER), (2, remaining, NOBODY)]
    entries += [(tag, permissions, anybody) for tag in (4, 16, 32)]
    return struct.pack("<I", 2) + b"".join(struct.pack("<HHI", *entry) for entry in entries)


class Files:
    """Makes the files through the mount of an admin key. The directory-limited key has /inside."""

    def __init__(self, mount: Path, tfs_program: str) -> None:
        self.mount = mount
        self.tfs_program = tfs_program
        self.inside = mount / "inside"
        self.scratch = self.inside / "scratch"  # keys change it, so it is in no snapshot
        self.places: list[Place] = []
        self.own: dict[str, list[Place]] = {}

    def tfs(self, *arguments: object) -> str:
        command = [self.tfs_program, *map(str, arguments)]
        return subprocess.run(command, check=True, stdout=subprocess.PIPE, text=True).stdout

    def create(self, keys: list[str]) -> None:
        os.umask(0)
        parents = {kind: (self.mount if kind == "outside" else self.inside) / kind for kind in KINDS}
        own = {key: (self.inside if key == "read-only" else self.scratch) / key for key in keys}
        baits = [self.bait(key).parent for key in keys]
        self.tfs("mkdir", "-m", 755, "-i", 0, self.scratch, *parents.values(), *own.values(), *baits)
        for key in keys:
            os.mknod(self.bait(key))
        for mdt in MDTS:
            nurseries = [self._nursery(file, mdt) for file in LAYOUTS]
            places = [path / str(mdt) for path in [*parents.values(), *own.values()]]
            self.tfs("mkdir", "-m", 755, "-i", mdt, *nurseries, *places)
        for file, options in LAYOUTS.items():
            self.tfs("setstripe", *options, *(self._nursery(file, mdt) for mdt in MDTS))
        for kind, parent in parents.items():
            parent.chmod(KINDS[kind].parent_mode)
            mdts = KINDS[kind].short_form_mdts if os.environ["TRAINFS_FORM"] == "short" else MDTS
            self.places += [self._fill(kind, KINDS[kind], parent / str(mdt), mdt) for mdt in mdts]
        for key, parent in own.items():
            settings = Kind(EVERYTHING, EVERYTHING, owner={"user": USER, "squash": NOBODY}.get(key, 0))
            self.own[key] = [self._fill("own", settings, parent / str(mdt), mdt) for mdt in MDTS]
        (self.mount / "NAME-outside-top").touch()
        (self.inside / "symlink-out").symlink_to("../outside")
        for mdt in MDTS:
            outside = self.of_kind("outside", mdt)
            os.mknod(outside.path / outside.name("linked"))
            os.link(outside.path / outside.name("linked"), self.inside / f"hard-link-{mdt}")
            first_name = self.of_kind("below-0700", mdt).path / "first-name"
            os.mknod(first_name)
            os.link(first_name, outside.path / outside.name("was-inside"))
            first_name.unlink()

    def of_kind(self, kind: str, mdt: int) -> Place:
        return next(place for place in self.places if place.kind == kind and place.path.name == str(mdt))

    def bait(self, key: str) -> Path:
        """A file in a directory without contention, so that the key gets a delegation and then a recall."""
        return self.scratch / f"bait-{key}" / "file"

    def _nursery(self, file: str, mdt: int) -> Path:
        """New files get their layout from this directory, and are then moved."""
        return self.scratch / f"layout-{file}-{mdt}"

    def _fill(self, kind: str, settings: Kind, path: Path, mdt: int) -> Place:
        place = Place(kind, path, path.stat().st_ino, {})
        content = f"DATA-{kind}-".encode().ljust(CONTENT_BYTES, b".")
        for file in LAYOUTS:
            draft = self._nursery(file, mdt) / "draft"
            with open(os.open(draft, os.O_WRONLY | os.O_CREAT, settings.file_mode), "wb", buffering=0) as writer:
                writer.write(content)
                os.fsync(writer)
            draft.rename(path / place.name(file))
        os.setxattr(path / place.name("data"), place.xattr, content)
        os.setxattr(path / place.name("data"), f"trusted.{ROOT_MARKER}", ROOT_MARKER.encode())
        for file in SPARES:
            os.mknod(path / place.name(file), settings.file_mode)
        for file in (*LAYOUTS, *SPARES) if kind == "acl" else ():
            os.setxattr(path / place.name(file), "system.posix_acl_access", acl_without(6, 0))
        (path / place.name("link")).symlink_to(place.name("target"))
        (path / place.name("dir")).mkdir()
        for file in (*LAYOUTS, *SPARES, "link", "dir"):
            if settings.owner:
                os.lchown(path / place.name(file), settings.owner, settings.owner)
            place.inodes[file] = (path / place.name(file)).lstat().st_ino
        assert {place.inodes[file] >> 48 for file in LAYOUTS} == {mdt}, place
        if kind != "sticky":
            os.chown(path, settings.owner, settings.owner)
        path.chmod(settings.directory_mode)
        if kind == "acl":
            os.setxattr(path, "system.posix_acl_access", acl_without(7, 5))
        return place

    def snapshot(self) -> dict[str, object]:
        """The mount must have `noatime`."""
        found: dict[str, object] = {}
        pending = [str(self.mount)]
        while pending:
            path = pending.pop()
            status = os.lstat(path)
            fields = ("ino", "mode", "uid", "gid", "nlink", "size", "atime_ns", "mtime_ns", "ctime_ns")
            found[f"attributes of {path}"] = [getattr(status, f"st_{name}") for name in fields]
            if stat.S_ISLNK(status.st_mode):
                found[f"target of {path}"] = os.readlink(path)
                continue
            found[f"xattrs of {path}"] = {name: os.getxattr(path, name) for name in os.listxattr(path)}
            if stat.S_ISDIR(status.st_mode):
                pending += [entry.path for entry in os.scandir(path) if entry.path != str(self.scratch)]
            elif status.st_size:
                found[f"content of {path}"] = read_uncached(path)
        return found


def read_uncached(path: str) -> bytes:
    """A write that goes directly to an OSS invalidates no cache."""
    descriptor = os.open(path, os.O_RDONLY | os.O_DIRECT)
    try:
        with mmap.mmap(-1, 4096) as buffer:
            return buffer[: os.readv(descriptor, [buffer])]
    finally:
        os.close(descriptor)
