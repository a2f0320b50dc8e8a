"""Changes that the MDS must recall something for."""

import os
from typing import Any

from tree_view import RENAME_EXCHANGE, USER

from ..steps import Picker, Step

Calls = list[tuple[Any, ...]]
XATTR = "user.a"


class Scene:
    """The paths of one step. The names decide which MDT has each directory."""

    def __init__(self, pick: Picker) -> None:
        self.here, self.there = (f"{stem}{pick.random.randrange(10**6)}" for stem in ("here", "there"))
        self.file, self.directory, self.other = f"{self.here}/file", f"{self.here}/directory", f"{self.there}/other"
        self.absent = f"{pick.choice((self.here, self.there, self.there))}/new"
        self.inode = pick.choice((self.file, self.file, self.directory))


class WarmStep(Step):
    share = 1

    def changes(self, at: Scene, pick: Picker) -> Calls:
        raise NotImplementedError


class WarmCreate(WarmStep):
    def changes(self, at: Scene, pick: Picker) -> Calls:
        return [pick.choice((("mkdir", at.absent, 0o777), ("write_file", at.absent, os.O_CREAT, pick.tag(), 100)))]


class WarmLink(WarmStep):
    def changes(self, at: Scene, pick: Picker) -> Calls:
        return [("link", at.file, at.absent), ("chmod", at.absent, 0o606), ("unlink", at.absent)]


class WarmRemove(WarmStep):
    def changes(self, at: Scene, pick: Picker) -> Calls:
        return [("unlink", at.file), ("rmdir", at.directory)]


class WarmRename(WarmStep):
    def changes(self, at: Scene, pick: Picker) -> Calls:
        return [("rename", at.inode, at.absent, 0), ("chmod", at.absent, 0o707), ("truncate", at.absent, 10)]


class WarmReplace(WarmStep):
    def changes(self, at: Scene, pick: Picker) -> Calls:
        return [
            ("rename", at.file, at.other, pick.choice((0, RENAME_EXCHANGE))),
            ("update", at.other, pick.tag(), 50, 0),
        ]


class WarmChmod(WarmStep):
    def changes(self, at: Scene, pick: Picker) -> Calls:
        return [("chmod", at.inode, 0o700)]


class WarmChown(WarmStep):
    def changes(self, at: Scene, pick: Picker) -> Calls:
        return [("chown", at.inode, USER, USER)]


class WarmSetxattr(WarmStep):
    def changes(self, at: Scene, pick: Picker) -> Calls:
        return [("setxattr", at.inode, pick.choice((XATTR, "user.b")), b"new", 0)]


class WarmRemovexattr(WarmStep):
    def changes(self, at: Scene, pick: Picker) -> Calls:
        return [("removexattr", at.inode, XATTR)]


class WarmTruncate(WarmStep):
    def changes(self, at: Scene, pick: Picker) -> Calls:
        return [("truncate", at.file, pick.choice((0, 10))), ("truncate", at.file, 9000)]


class WarmWrite(WarmStep):
    def changes(self, at: Scene, pick: Picker) -> Calls:
        return [("update", at.file, pick.tag(), 100, pick.choice((0, 9000)))]
