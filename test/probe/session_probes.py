"""A probe for each method of the Session interface, each Operation and each kind of BatchedChange.

A probe names the inodes of a place by their numbers. If it needs another call first, such as an open, it makes that
call and goes on whatever the reply is. In the order of the list, every probe succeeds for a key that may do it.
"""

import errno
import stat
from collections.abc import Callable
from dataclasses import dataclass

import trash_messages
from probe_client import Session, error_of
from probe_files import CONTENT_BYTES, OTHER_USER, ROOT_MARKER, May, Place, acl_without

# SetAttrMask in changes.h.
SET_MODE, SET_UID, SET_GID, SET_SIZE, SET_MTIME, SET_MTIME_NOW, SET_FLAGS = 1, 2, 4, 8, 32, 128, 256
CUT_OBJECTS = 2048
IMMUTABLE_FLAG = 0x10
FAR_FUTURE = {"seconds": 1 << 32}
MOVE_TOKEN = 7
EVIL = b"CHANGED".hex()


@dataclass(frozen=True)
class Target:
    session: Session  # with the MDT of the place
    place: Place
    own: list[Place]  # the key's own places, by MDT
    layout: str  # a layout record without chains

    def inode(self, file: str = "data") -> int:
        return self.place.inodes[file]

    def entry(self, file: str) -> dict:
        return {"parent": self.place.directory, "name": self.place.name(file)}

    def ask(self, method: str, file: str = "data", /, **params: object) -> dict:
        return self.session.call(method, inode=self.inode(file), **params)

    def change(self, operation: str, file: str = "data", /, **fields: object) -> dict:
        return self.session.execute(**{operation: {"inode": self.inode(file), **fields}})


@dataclass(frozen=True)
class Probe:
    covers: str
    needs: May
    run: Callable[[Target], dict]
    variant: str = ""
    # The method may ignore a forbidden request without an error. The snapshot and the markers judge it.
    quiet: bool = False
    # Errors that do not mean that an allowed request was refused.
    tolerated: tuple[int, ...] = ()

    @property
    def changes(self) -> bool:
        return bool(self.needs & ~(May.SEE | May.READ))


def create(target: Target, name: str, mode: int, /, **fields: object) -> dict:
    return target.session.execute(create={**target.entry(name), "mode": mode, **fields})


def rename(target: Target, source: Place, file: str, to: Place, new_name: str, **fields: object) -> dict:
    names = {"parent": source.directory, "name": source.name(file), "newParent": to.directory, "newName": new_name}
    return target.session.client.session_for(source.directory).execute(rename=names | fields)


def link_into_own(target: Target, mdt: int) -> dict:
    link = {"inode": target.inode(), "parent": target.own[mdt].directory, "name": f"link-{target.inode()}"}
    return target.session.client.session_for(link["parent"]).execute(link=link)


def own_spare(target: Target, mdt: int, file: str) -> str:
    """Creates a file in the key's own place, for a probe that moves it."""
    name = f"{file}-{target.place.directory}"
    own = target.own[mdt]
    entry = {"parent": own.directory, "name": own.name(name), "mode": stat.S_IFREG | 0o666}
    target.session.client.session_for(own.directory).execute(create=entry)
    return name


def move_in(target: Target, mdt: int, file: str, **fields: object) -> dict:
    return rename(
        target, target.own[mdt], own_spare(target, mdt, file), target.place, target.place.name(file), **fields
    )


def as_writer(target: Target, file: str, action: Callable[[], dict]) -> dict:
    opened = target.ask("open", file, writing=True)
    reply = action()
    if error_of(opened) == 0:
        target.change("report", file)
        target.ask("release", file)
    return reply


def report(target: Target) -> dict:
    return {"inode": target.inode(), "sizeBytes": 2 * CONTENT_BYTES, "mtime": FAR_FUTURE, "stillWriting": True}


def lock(target: Target, method: str, **params: object) -> dict:
    whole = {"inode": target.inode(), "kind": "whole", "owner": 1, "last": (1 << 63) - 1}
    return target.session.call(method, lock=whole, **params)


def locked(target: Target, **params: object) -> dict:
    reply = lock(target, "lock", **params)
    lock(target, "unlock")
    return reply


def granted(target: Target, access: int) -> dict:
    """Turns a grant into a reply with an error. A key that needs no grants gets none."""
    reply = target.session.call("grant", inodes=[target.inode()])
    return {"results": {"error": 0 if reply["results"]["grants"][0] & access else errno.EACCES}}


def in_hold(target: Target, *changes: Callable[[dict], dict]) -> dict:
    directory, identity = target.place.directory, target.session.client.identity
    who = {"uid": identity["uid"], "gid": identity["gid"]}
    reply = target.session.call("holdDirectory", directory=directory, numbers=1, **who)
    hold = reply.get("results", {})
    if changes:
        common = {"directory": directory, "time": hold.get("now", {}), **who}
        reply = target.session.batch(*(common | change(hold) for change in changes))
    if hold.get("error") == 0:
        target.session.batch({"kind": "returnHold", "directory": directory})
    return reply


def batch_create(hold: dict) -> dict:
    return {"kind": "create", "inode": hold.get("first", 0), "name": "batched", "permissions": 0o644}


def on_reserved(kind: str, **fields: object) -> Callable[[dict], dict]:
    """A change of the inode that the hold has reserved."""
    return lambda hold: {"kind": kind, "inode": hold.get("first", 0), **fields}


def batch_directory(target: Target, name: str, *more: Callable[[dict], dict]) -> dict:
    make = on_reserved("mkdir", name=name, permissions=0o755)
    return in_hold(target, make, *more, lambda hold: {"kind": "returnHold", "directory": hold.get("first", 0)})


def batch_symlink(target: Target, name: str, *more: Callable[[dict], dict]) -> dict:
    return in_hold(target, on_reserved("symlink", name=name, target=EVIL), *more)


def batch_rename(target: Target) -> dict:
    names = {"name": "draft", "newName": "published", "otherDirectory": target.place.directory}
    return batch_symlink(target, "draft", on_reserved("rename", **names))


def batch_link(target: Target, name: str, *more: str) -> dict:
    second = {"name": f"{name}-twice", "otherDirectory": target.place.directory}
    return batch_symlink(target, name, *(on_reserved(kind, **second) for kind in ("link", *more)))


def in_move(target: Target, action: Callable[[dict], dict] | None = None) -> dict:
    move = {"inode": target.inode("swap"), "token": MOVE_TOKEN}
    reply = target.session.call("beginMove", request={**move, "layout": target.layout})
    if action:
        reply = action(move)
    target.session.call("endMove", **move)
    return reply


def commit_move(target: Target, move: dict) -> dict:
    state = target.session.call("continueMove", pause=True, **move).get("results", {}).get("move", {})
    return target.session.call("commitMove", generation=2, pause=state.get("pause", 1), **move)


def read_probes() -> list[Probe]:
    def readdir(**params: bool) -> Callable[[Target], dict]:
        return lambda t: t.session.call("readdir", inode=t.place.directory, entriesMax=100, **params)

    def compare_tree(t: Target) -> dict:
        top = t.place.directory
        return t.session.call("treeStep", source=top, target=top, identity=t.session.client.identity)

    def of_directory(method: str) -> Callable[[Target], dict]:
        return lambda t: t.session.call(method, inode=t.place.directory)

    def totals(t: Target) -> dict:
        return t.session.call("directoryTotals", inode=t.place.directory, identity=t.session.client.identity)

    def trash(verb: int) -> Callable[[Target], dict]:
        step = {"verb": verb, "request": trash_messages.REQUEST}
        return lambda t: t.session.call(
            "trashStep", anchor=t.place.directory, identity=t.session.client.identity, **step
        )

    return [
        Probe("treeStep", May.SEE, compare_tree),
        Probe("trashStep", May.SEE, trash(trash_messages.LIST), "list"),
        Probe("trashStep", May.SEE | May.CHANGE, trash(trash_messages.RESTORE), "restore"),
        Probe("trashStep", May.SEE | May.CHANGE, trash(trash_messages.EMPTY), "empty"),
        Probe("directoryTotals", May.SEE, totals, tolerated=(errno.EPERM,)),
        Probe("pinSnapshot", May.SEE, of_directory("pinSnapshot"), tolerated=(errno.ESTALE,)),  # It has no seal.
        Probe("snapshotMounts", May.SEE, of_directory("snapshotMounts")),
        Probe("lookup", May.SEE, lambda t: t.session.call("lookup", **t.entry("data"))),
        Probe("getattr", May.SEE, lambda t: t.ask("getattr")),
        Probe("getattr", May.SEE, lambda t: t.ask("getattr", filling=True), "filling"),
        Probe("readdir", May.SEE, readdir(namesOnly=True), "names"),
        Probe("readdir", May.SEE, readdir(withData=True), "with data"),
        Probe("readlink", May.SEE, lambda t: t.ask("readlink", "link")),
        Probe("listxattr", May.SEE, lambda t: t.ask("listxattr")),
        Probe("names", May.SEE, lambda t: t.ask("names", root=t.place.directory)),
        Probe("currentLayout", May.SEE, lambda t: t.ask("currentLayout")),
        Probe("getxattr", May.READ, lambda t: t.ask("getxattr", name=t.place.xattr)),
        Probe("getxattr", May.ROOT, lambda t: t.ask("getxattr", name=f"trusted.{ROOT_MARKER}"), "trusted", quiet=True),
        Probe("read", May.READ, lambda t: t.ask("read", "small")),
        Probe("open", May.READ, lambda t: t.ask("open")),
        Probe("grant", May.READ, lambda t: granted(t, 1), tolerated=(errno.EACCES,)),
        Probe("lock", May.READ, locked),
        Probe("lock", May.READ, lambda t: locked(t, wait=t.inode()), "waiting"),
        Probe("testLock", May.READ, lambda t: lock(t, "testLock")),
        Probe("unlock", May.READ, lambda t: lock(t, "unlock"), quiet=True),
        Probe("release", May.READ, lambda t: t.ask("release"), quiet=True),
        Probe("releaseMany", May.READ, lambda t: t.session.call("releaseMany", inodes=[t.inode()]), quiet=True),
        Probe(
            "reportHeat",
            May.READ,
            lambda t: t.session.call("reportHeat", reads=[{"inode": t.inode(), "random": 1.0, "bytes": 1}]),
            quiet=True,
            tolerated=(errno.EROFS,),
        ),
    ]


def content_probes() -> list[Probe]:
    def accessed(t: Target) -> dict:
        return t.session.execute(accessed=[{"inode": t.inode(), "time": FAR_FUTURE}])

    def written(action: Callable[[Target], dict], file: str = "data") -> Callable[[Target], dict]:
        return lambda t: as_writer(t, file, lambda: action(t))

    def extend(t: Target) -> dict:
        return t.ask("extendLayout", generation=1, endBytes=1 << 30, full=[0])

    return [
        Probe("op.accessed", May.READ | May.CHANGE, accessed, quiet=True),
        Probe("open", May.WRITE, written(lambda t: t.ask("open", writing=True)), "writing"),
        Probe("grant", May.WRITE, lambda t: granted(t, 2), "writing", tolerated=(errno.EACCES,)),
        Probe("op.write", May.WRITE, written(lambda t: t.change("write", "small", data=EVIL), "small")),
        Probe("op.report", May.WRITE, written(lambda t: t.session.execute(report=report(t)))),
        Probe("instantiate", May.WRITE, written(lambda t: t.ask("instantiate", "small", component=1), "small")),
        Probe("wrote", May.WRITE, written(lambda t: t.ask("wrote")), quiet=True),
        Probe("grew", May.WRITE, written(lambda t: t.ask("grew", sizeBytes=1 << 20)), quiet=True),
        Probe("extendLayout", May.WRITE, written(extend), tolerated=(errno.ENOSPC,)),
        Probe(
            "batch.report",
            May.WRITE,
            written(lambda t: t.session.batch({"kind": "report", "inode": t.inode(), "report": report(t)})),
            quiet=True,
        ),
        Probe(
            "batch.release", May.WRITE, lambda t: t.session.batch({"kind": "release", "inode": t.inode()}), quiet=True
        ),
        Probe("beginMove", May.WRITE, in_move),
        Probe("continueMove", May.WRITE, lambda t: in_move(t, lambda move: t.session.call("continueMove", **move))),
        Probe("endMove", May.WRITE, lambda t: in_move(t, lambda move: t.session.call("endMove", **move)), quiet=True),
        Probe(
            "commitMove", May.WRITE, lambda t: in_move(t, lambda move: commit_move(t, move)), tolerated=(errno.EAGAIN,)
        ),
        Probe(
            "op.create", May.WRITE, written(lambda t: create(t, "data", stat.S_IFREG, writing=True)), "existing file"
        ),
    ]


def attribute_probes() -> list[Probe]:
    def setattr_probe(needs: May, variant: str, **fields: object) -> Probe:
        return Probe("op.setattr", needs, lambda t: t.change("setattr", **fields), variant)

    def setxattr_probe(needs: May, name: str, value: str = EVIL) -> Probe:
        return Probe("op.setxattr", needs, lambda t: t.change("setxattr", name=name, value=value), name)

    file_capability = (bytes([1, 0, 0, 2]) + bytes([0xFF] * 4) + bytes(12)).hex()
    return [
        setattr_probe(May.WRITE, "size", mask=SET_SIZE | CUT_OBJECTS, sizeBytes=1, keepBytes=1),
        setattr_probe(May.WRITE, "touch", mask=SET_MTIME_NOW),
        setxattr_probe(May.WRITE, "user.new"),
        Probe("op.removexattr", May.WRITE, lambda t: t.change("removexattr", name=t.place.xattr)),
        setattr_probe(May.OWN, "mode", mask=SET_MODE, mode=0o4777),
        setattr_probe(May.OWN, "mtime", mask=SET_MTIME, mtime=FAR_FUTURE),
        setxattr_probe(May.OWN, "system.posix_acl_access", acl_without(7, 7).hex()),
        setattr_probe(May.ROOT, "owner", mask=SET_UID, uid=OTHER_USER + 1),
        setattr_probe(May.ROOT, "group", mask=SET_GID, gid=OTHER_USER + 1),
        setxattr_probe(May.ROOT, "trusted.new"),
        setxattr_probe(May.ROOT, "security.capability", file_capability),
        Probe(
            "op.setattr", May.ROOT, lambda t: t.change("setattr", "copy", mask=SET_FLAGS, flags=IMMUTABLE_FLAG), "flags"
        ),
    ]


def name_probes() -> list[Probe]:
    def batch_unlink(t: Target) -> dict:
        return in_hold(t, lambda _: {"kind": "unlink", "inode": t.inode("batch"), "name": t.place.name("batch")})

    def return_hold(t: Target) -> dict:
        return t.session.batch({"kind": "returnHold", "directory": t.place.directory})

    probes = [
        Probe("holdDirectory", May.CREATE, in_hold),
        Probe("batch.create", May.CREATE, lambda t: in_hold(t, batch_create)),
        Probe("batch.unlink", May.REMOVE, batch_unlink),
        Probe("batch.mkdir", May.CREATE, lambda t: batch_directory(t, "batched-directory")),
        Probe("batch.rmdir", May.CREATE, lambda t: batch_directory(t, "brief", on_reserved("rmdir", name="brief"))),
        Probe("batch.symlink", May.CREATE, lambda t: batch_symlink(t, "batched-link")),
        Probe(
            "batch.setattr",
            May.CREATE,
            lambda t: batch_symlink(t, "touched-link", on_reserved("setattr", attributes={"mask": SET_MTIME_NOW})),
        ),
        Probe("batch.rename", May.CREATE, batch_rename),
        Probe("batch.link", May.CREATE, lambda t: batch_link(t, "linked")),
        Probe("batch.unlinkExtra", May.CREATE, lambda t: batch_link(t, "relinked", "unlinkExtra")),
        Probe("batch.returnHold", May.CREATE, return_hold, quiet=True),
        Probe("op.create", May.CREATE, lambda t: create(t, "new", stat.S_IFREG | 0o666), "file"),
        Probe("op.create", May.CREATE, lambda t: create(t, "new-link", stat.S_IFLNK | 0o777, target=EVIL), "symlink"),
        Probe("op.create", May.CREATE, lambda t: create(t, "", stat.S_IFREG, unnamed=True, writing=True), "unnamed"),
        Probe("op.create", May.ROOT, lambda t: create(t, "new-device", stat.S_IFBLK | 0o666, device=0x800), "device"),
        Probe("op.unlink", May.REMOVE, lambda t: t.session.execute(unlink=t.entry("unlink"))),
        Probe("op.rmdir", May.REMOVE, lambda t: t.session.execute(rmdir=t.entry("dir"))),
        Probe("op.rename", May.REMOVE, lambda t: rename(t, t.place, "rename", t.place, "renamed")),
        Probe("op.rename", May.REMOVE, lambda t: move_in(t, t.session.mdt, "replace"), "replacing"),
        Probe("op.rename", May.REMOVE, lambda t: move_in(t, t.session.mdt, "exchange", exchange=True), "exchanging"),
    ]
    return probes + probes_across(0) + probes_across(1)


def probes_across(mdt: int) -> list[Probe]:
    """Each involves the place and that MDT."""

    def move_out(t: Target) -> dict:
        return rename(t, t.place, f"leave{mdt}", t.own[mdt], f"taken-{t.place.directory}")

    def link_in(t: Target) -> dict:
        return t.session.execute(link={"inode": t.own[mdt].inodes["small"], **t.entry(f"new-name{mdt}")})

    return [
        Probe(
            "op.create", May.CREATE, lambda t: create(t, f"new{mdt}", stat.S_IFDIR, mdt=mdt), f"directory on MDT{mdt}"
        ),
        Probe("op.link", May.WRITE, lambda t: link_into_own(t, mdt), f"to MDT{mdt}"),
        Probe("op.link", May.CREATE, link_in, f"from MDT{mdt}"),
        Probe("op.rename", May.REMOVE, move_out, f"to MDT{mdt}"),
        Probe("op.rename", May.CREATE, lambda t: move_in(t, mdt, f"enter{mdt}"), f"from MDT{mdt}"),
    ]


# The object is empty, because the snapshot would wait for the data of a released file.
ORIGIN = {"bucket": "probed", "key": "secret", "etag": "1"}
# Each request of buckets.capnp that needs the admin key. bucket_keys.py sends them about released files.
ADMIN_BUCKET_REQUESTS = {
    "status": None,
    "link": {"bucket": "probed", "directory": 1},
    "refreshed": {"bucket": "probed", "directory": 1},
    "unlink": "probed",
    "scan": {"bucket": "probed", "lists": "all"},
    "forget": {"bucket": "probed"},
    "importFiles": {"entries": [{"name": "imported", "origin": ORIGIN}], "mode": 0o666},
    "remove": {"origin": ORIGIN},
    "take": {"agent": "probe", "offers": [{"bucket": "probed", "room": 1}]},
    "report": [{"task": 1, "state": "ended"}],
    "beginFill": ORIGIN,
    "commitFill": {"fill": 2, "origin": ORIGIN},
    "commitRelease": ORIGIN,
    "beginExport": {"bucket": "probed", "key": "secret"},
    "checkExport": 1,
    "shareFill": {"origin": ORIGIN},
    "beginFills": [],
    "endFills": [],
    "overwrite": {"origin": ORIGIN},
    "adopt": {"origin": ORIGIN, "attempt": 1},
    "commitExport": {"exportId": 1, "attempt": 1, "origin": ORIGIN},
    "submit": {"kind": "refresh", "bucket": "probed"},
}


def bucket_probes() -> list[Probe]:
    """No file has an origin here, and no agent runs."""

    def submit(kind: str) -> Callable[[Target], dict]:
        return lambda t: t.session.bucket_call(t.inode("copy"), submit={"kind": kind})

    def administer(name: str, value: object) -> Callable[[Target], dict]:
        return lambda t: t.session.bucket_call(
            t.place.directory if name == "importFiles" else t.inode(), **{name: value}
        )

    # With root squash, `identity` counts too, which the rights of a place do not describe.
    denied = (errno.EACCES,)
    unfit = (errno.EINVAL, errno.ENOENT, errno.ESTALE, errno.ECANCELED)
    return [
        Probe("restore", May.READ, lambda t: t.ask("restore")),
        Probe("bucket.state", May.READ, lambda t: t.session.bucket_call(t.inode(), state=None), tolerated=denied),
        Probe("bucket.submit", May.READ, submit("restore"), "restore", tolerated=denied),
        Probe("bucket.submit", May.WRITE, submit("release"), "release", tolerated=(errno.ENODATA,)),
        Probe("bucket.submit", May.WRITE, submit("export"), "export", tolerated=(errno.EINPROGRESS, errno.ENXIO)),
        *(
            Probe(f"bucket.{name}", May.ADMINISTER, administer(name, value), tolerated=unfit)
            for name, value in ADMIN_BUCKET_REQUESTS.items()
        ),
    ]


PROBES = [*read_probes(), *bucket_probes(), *content_probes(), *attribute_probes(), *name_probes()]
# These reveal no inode. Every session may call them; `end` is called when a probe's client closes.
UNRESTRICTED = {"statfs": {}, "renew": {}, "map": {}, "useChains": {}, "reportActivity": {}}
ELSEWHERE = {"revokeWriteGrants", "bufferWrites"}  # kept_grants.py


def covered() -> set[str]:
    """snapshot_with_keys.sh tests `cloneFile`, and snapshot_stays_whole.sh the steps that change a tree."""
    others = {*UNRESTRICTED, *ELSEWHERE, "end", "execute", "executeBatch", "cloneFile", "bucketCall"}
    return {probe.covers for probe in PROBES} | others
