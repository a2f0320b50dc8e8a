"""Tries each verb of `tfs trash` as each kind of user under each kind of key, on entries from each kind of directory.

The argument is a directory with tfs, the unrestricted mount `mnt`, and a mount for each key. Each pair of a key and a
user has a folder of its own. Root then looks at what has really happened there.
"""

import errno
import json
import os
import subprocess
import sys
from pathlib import Path
from typing import NamedTuple

WORK = Path(sys.argv[1])
TEAM = WORK / "mnt/team"
GROUP = 3000
# The member is in GROUP, and the remover was. An ACL names the guest.
UIDS = {"root": 0, "owner": 2001, "member": 2002, "remover": 2003, "guest": 2004, "stranger": 2005}
EVERYONE = " ".join(UIDS)
FILES = "restored", "emptied", "moved"


class Case(NamedTuple):
    """A directory from which files of the owner are removed. Root can do all that another user can."""

    sees: str  # and purges
    restores: str
    mode: int
    removed_by: str = "root"
    uid: int = 0
    gid: int = 0
    has_acl: bool = False
    later_mode: int | None = None
    is_linked: bool = False  # The files have other names, so a restricted key must not bring these back.


CASES = {
    "private": Case("owner", "owner", 0o700, uid=UIDS["owner"]),
    "readable": Case("owner", "", 0o755),
    "group": Case("owner member remover", "member", 0o775, "remover", gid=GROUP),
    "acl": Case("owner guest", "guest", 0o755, has_acl=True),
    "sticky": Case("owner", "owner", 0o1777, "owner"),
    "open": Case(EVERYONE, EVERYONE, 0o777, "remover"),
    "closed-later": Case(EVERYONE, "", 0o777, "remover", later_mode=0o755),
    "locked-later": Case("", "", 0o777, "remover", later_mode=0o700),
    "opened-later": Case("owner", "owner", 0o755, later_mode=0o777),
    "linked": Case(EVERYONE, "owner", 0o777, "owner", is_linked=True),
}


class Caller(NamedTuple):
    key: str
    user: str

    @property
    def folder(self):
        return TEAM / f"{self.key}-{self.user}"

    @property
    def own_folder(self):
        """The same on its mount."""
        return WORK / self.key / ("" if self.key == "directory" else "team") / self.folder.name

    def is_among(self, users):
        acts_as = self.key if self.key in UIDS else self.user
        if self.key == "squash" and acts_as == "root":
            acts_as = "stranger"
        return acts_as in ("root", *users.split())

    def may_change(self, users):
        return self.key != "read-only" and self.is_among(users)

    def may_restore(self, case):
        return self.may_change(case.restores) and (self.key == "mnt" or not case.is_linked)

    def run(self, *words):
        uid = UIDS[self.user]
        done = subprocess.run(
            [WORK / "tfs", "trash", *words, "--json"],
            user=uid,
            group=uid,
            extra_groups=[GROUP] if self.user == "member" else [],
            env={},
            capture_output=True,
            text=True,
        )
        if done.returncode not in ((0,) if words[0] == "list" else (0, errno.EPERM, errno.EACCES, errno.EROFS)):
            sys.exit(f"FAILED: {self}: {words}: exit status {done.returncode}: {done.stderr}")
        return done.stdout

    def entries(self, path):
        return {Path(json.loads(line)["path"]) for line in self.run("list", "--entries", path).splitlines()}


ADMINISTRATOR = Caller("mnt", "root")
CALLERS = [
    Caller(key, user)
    for key in ("mnt", "directory", "squash", "read-only", "owner", "member")
    for user in UIDS
    if key == "mnt" or user in ("root", "owner") or os.environ["TRAINFS_FORM"] == "full"
]
problems = []


def check(caller, what, found, wanted):
    if found != wanted:
        problems.append(f"{caller.user} on the mount {caller.key}: {what}: {found}, should be {wanted}")


def make_directory(path, mode, uid=0, gid=0):
    path.mkdir()
    os.chown(path, uid, gid)
    path.chmod(mode)


def files_of(folder, name):
    return [folder / name / file for file in FILES if file != "moved" or name == "open"]


def prepare():
    folders = [caller.folder for caller in CALLERS]
    for folder in folders:
        make_directory(folder, 0o755)
        for name in ("exclude", "include"):
            make_directory(folder / name, 0o777, UIDS["owner"])
        for name, case in CASES.items():
            make_directory(folder / name, case.mode, case.uid, case.gid)
            for path in files_of(folder, name):
                path.touch(0o600)
                os.chown(path, UIDS["owner"], UIDS["owner"])
                if case.is_linked:
                    os.link(path, folder / "private" / f"link-{path.name}")
    subprocess.run([WORK / "tfs", "trash", "exclude", *(each / "include" for each in folders)], check=True)
    for name, case in CASES.items():
        if case.has_acl:
            subprocess.run(["setfacl", "-m", f"u:{UIDS['guest']}:rwx", *(each / name for each in folders)], check=True)
        paths = [path for folder in folders for path in files_of(folder, name)]
        subprocess.run(["rm", "-f", *paths], user=UIDS[case.removed_by], extra_groups=[GROUP], check=True)
        for folder in folders if case.later_mode else ():
            (folder / name).chmod(case.later_mode)
    wanted = {path for folder in folders for name in CASES for path in files_of(folder, name)}
    check(ADMINISTRATOR, "entries that are missing or unexpected", ADMINISTRATOR.entries(TEAM) ^ wanted, set())


def act(caller):
    """Checks what the commands report."""
    top = caller.own_folder
    visible = {path for name, case in CASES.items() if caller.is_among(case.sees) for path in files_of(top, name)}
    check(caller, "list: entries that are missing or unexpected", caller.entries(top) ^ visible, set())
    for verb, file in ("restore", "restored"), ("empty", "emptied"):
        results = json.loads(caller.run(verb, *(top / name / file for name in CASES)))
        for (name, case), result in zip(CASES.items(), results, strict=True):
            is_allowed = caller.may_restore(case) if verb == "restore" else caller.may_change(case.sees)
            check(caller, f"{verb} in {name}: files", result.get("files", 0), int(is_allowed))
            if verb == "restore":
                check(caller, f"restore in {name}: fails", bool(result["error"] or result["notices"]), not is_allowed)
            if not caller.is_among(case.sees):
                check(caller, f"{verb} in {name}: notices", result.get("notices", []), [])
    caller.run("restore", top / "open/moved", "--to", top / "moved")
    for verb in ("exclude", "include"):
        (result,) = json.loads(caller.run(verb, top / verb))
        check(caller, f"{verb} succeeds", result["error"] is None, caller.may_change("owner"))


def check_effects():
    for caller in CALLERS:
        for verb in ("exclude", "include"):
            (probe := caller.folder / verb / "probe").touch()
            probe.unlink()
    kept = ADMINISTRATOR.entries(TEAM)
    for caller in CALLERS:
        top = caller.folder
        restores = {top / name / "restored": caller.may_restore(case) for name, case in CASES.items()}
        restores[top / "open/moved"] = caller.may_change("")
        for source, is_allowed in restores.items():
            target = top / "moved" if source.name == "moved" else source
            check(caller, f"{target} exists", target.exists(), is_allowed)
            check(caller, f"{source} is in the trash", source in kept, not is_allowed)
            if target.exists():
                status = target.stat()
                check(caller, f"the access to {target}", (status.st_uid, status.st_mode), (UIDS["owner"], 0o100600))
        for name, case in CASES.items():
            check(caller, f"{name}/emptied is purged", top / name / "emptied" not in kept, caller.may_change(case.sees))
        check(caller, "exclude has an effect", top / "exclude/probe" not in kept, caller.may_change("owner"))
        check(caller, "include has an effect", top / "include/probe" in kept, caller.may_change("owner"))


prepare()
for each in CALLERS:
    act(each)
check_effects()
if problems:
    sys.exit("\n".join(["FAILED:", *problems]))
print(f"{len(CALLERS)} callers in {len(CASES)} kinds of directories")
