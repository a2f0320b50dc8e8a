"""bucket_keys.py PROGRAM TFS CLUSTER MOUNT PORT: see test/cluster/buckets/bucket_keys.sh."""

import contextlib
import errno
import fcntl
import os
import struct
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

from probe_client import ROOT_IDENTITY, Client, Cluster, Session, describe, error_of, wait_for
from probe_files import OTHER_USER, USER, acl_without
from session_probes import ADMIN_BUCKET_REQUESTS

ROOT = Path(os.environ["ROOT"])
CONTENT = b"from the bucket"
# The owner and mode of each file. `acl` is open to everybody but USER and nobody.
FILES = {
    "team/own": (USER, 0o400),
    "team/readable": (0, 0o644),
    "team/writable": (0, 0o666),
    "team/write-only": (0, 0o622),
    "team/private": (OTHER_USER, 0o600),
    "team/acl": (0, 0o666),
    "team/closed/writable": (0, 0o666),
    "outside/writable": (0, 0o666),
}
IOCTL_MESSAGE_BYTES = 8184
BUCKET_IOCTL = 0xE0007482  # kBucketCall


def origin_of(name: str) -> dict:
    return {"bucket": "corpus", "key": name, "version": "1", "etag": "e", "sizeBytes": len(CONTENT)}


def must(reply: dict, error: int = 0) -> dict:
    assert error_of(reply) == error, f"expected {describe(error)}: {reply}"
    return reply["results"]


class Scene:
    """The admin key imports the files, and acts as the agent."""

    def __init__(self, program: str, tfs: str, directory: str, mount: str, port: str) -> None:
        self.tfs, self.keys, self.mount = tfs, Path(directory, "keys"), Path(mount)
        self.cluster = Cluster(program, str(ROOT / "include/trainfs/protocol"), [int(port)])
        self.clients: list[Client] = []
        self.admin = self.session("admin")
        for name, (owner, mode) in FILES.items():
            path = self.mount / name
            entries = [{"name": path.name, "origin": origin_of(name)}]
            request = {"entries": entries, "uid": owner, "gid": owner, "mode": mode}
            must(self.admin.bucket_call(path.parent.stat().st_ino, importFiles=request))
        os.setxattr(self.mount / "team/acl", "system.posix_acl_access", acl_without(6, 0))
        self.inodes = {name: (self.mount / name).stat().st_ino for name in FILES}

    def session(self, key: str) -> Session:
        self.clients.append(Client(self.cluster, key, str(self.keys / f"{key}.key")).mount())
        return self.clients[-1].sessions[0]

    def take(self, agent: Session, wait_ms: int = 0) -> list[dict]:
        request = {"agent": "probe", "offers": [{"bucket": "corpus", "room": 100}], "waitMilliseconds": wait_ms}
        return must(agent.bucket_call(1, take=request)).get("tasks", [])

    def fill(self, file: dict) -> None:
        """The data is on the MDT."""
        fill = must(self.admin.bucket_call(file["inode"], beginFill=file["origin"]))["fill"]
        must(self.admin.call("open", inode=fill, writing=True))
        must(self.admin.bucket_call(file["inode"], commitFill={"fill": fill, "origin": file["origin"]}), errno.EINVAL)
        must(self.admin.execute(write={"inode": fill, "data": CONTENT.hex()}))
        must(self.admin.bucket_call(file["inode"], commitFill={"fill": fill, "origin": file["origin"]}))
        must(self.admin.call("release", inode=fill))

    def origins(self) -> list:
        files = must(self.admin.bucket_call(1, scan={"bucket": "corpus", "lists": "all"}))["files"]
        others = must(self.admin.bucket_call(1, scan={"bucket": "probed", "lists": "all"})).get("files", [])
        links = must(self.admin.bucket_call(1, status=None)).get("links", [])
        return [(file["inode"], file["origin"], file["released"], file["dirty"]) for file in files + others] + links


def rights_of(session: Session, inode: int) -> str:
    """s: state, r: restore, l: release, x: export."""
    requests = {"s": {"state": None}} | {
        letter: {"submit": {"kind": kind}} for letter, kind in zip("rlx", ("restore", "release", "export"), strict=True)
    }
    errors = {letter: error_of(session.bucket_call(inode, **request)) for letter, request in requests.items()}
    return granted(errors)


def granted(errors: dict[str, int | str]) -> str:
    allowed, refused = (0, errno.EINPROGRESS, errno.ENXIO), (errno.EACCES, errno.EROFS, errno.ESTALE)
    assert all(error in allowed + refused for error in errors.values()), errors
    return "".join(letter for letter, error in errors.items() if error in allowed)


def check_file_rights(scene: Scene, sessions: dict[str, Session]) -> None:
    # In the order of FILES.
    as_user = ["srlx", "sr", "srlx", "l", "", "", "", "srlx"]
    cases = [
        ("client", 0, ["srlx"] * 8),
        ("client", USER, [*as_user[:6], "srlx", "srlx"]),  # the kernel checks the path
        ("admin", USER, ["srlx", "sr", "srlx", "srl", "sr", "sr", "srlx", "srlx"]),  # and the right to read
        ("read-only", 0, ["sr"] * 8),
        ("directory", 0, ["srlx"] * 7 + [""]),
        ("user", 0, as_user),
        ("user", OTHER_USER, as_user),
        ("squash", 0, ["", *as_user[1:]]),
        ("squash", USER, as_user),
    ]
    for key, uid, expected in cases:
        sessions[key].client.identity = {"uid": uid, "gid": uid}
        found = [rights_of(sessions[key], inode) for inode in scene.inodes.values()]
        assert found == expected, f"the key {key} as user {uid}: {found}"
        sessions[key].client.identity = ROOT_IDENTITY
    must(sessions["user"].call("restore", inode=scene.inodes["team/private"]), errno.EACCES)
    must(sessions["directory"].call("restore", inode=scene.inodes["outside/writable"]), errno.ESTALE)


def check_admin_requests(scene: Scene, sessions: dict[str, Session]) -> None:
    before = scene.origins()
    for key, session in sessions.items():
        for name, value in ADMIN_BUCKET_REQUESTS.items() if key != "admin" else ():
            inode = (scene.mount / "team").stat().st_ino if name == "importFiles" else scene.inodes["team/own"]
            must(session.bucket_call(inode, **{name: value}), errno.EPERM)
        for request in ("", "00", "ff" * 64, "0000000001000000" + "fc" * 8):
            reply = session.call("bucketCall", inode=scene.inodes["team/own"], request=request)
            assert reply["results"]["error"] == errno.EINVAL, f"{key}: {request}: {reply}"
    assert scene.origins() == before, "a client key has changed an origin or a link"
    for request in ({"kind": "probe"}, {"kind": "refresh", "bucket": "x" * 65}):
        must(scene.admin.bucket_call(1, submit=request), errno.EINVAL)
    must(scene.admin.bucket_call(1, take={"offers": [{"bucket": "corpus"}] * 257}), errno.E2BIG)
    must(scene.admin.bucket_call(scene.inodes["team/own"], beginExport={"bucket": "corpus"}), errno.EINVAL)


def serve_tasks(scene: Scene) -> None:
    """The tasks of an agent return when its session ends, and only one for each file and kind was queued."""
    first = scene.session("admin")
    taken = scene.take(first)
    assert len(taken) == 2 * len(FILES), taken
    assert not scene.take(scene.admin)
    first.end()
    tasks: list[dict] = []
    wait_for(lambda: tasks.extend(scene.take(scene.admin, 1000)) or len(tasks) == len(taken), "the tasks to return")
    stale = [{"task": task["id"]} for task in taken]
    assert len(must(scene.admin.bucket_call(1, report=stale))["unknown"]) == len(taken)
    for task in tasks:
        if task["kind"] == "restore":
            scene.fill(task["file"])
    must(scene.admin.bucket_call(1, report=[{"task": task["id"], "state": "ended"} for task in tasks]))
    queues = must(scene.admin.bucket_call(1, status=None))["status"]["queues"]
    assert [(queue["queued"], queue["running"]) for queue in queues] == [(0, 0)], queues
    assert (scene.mount / "team/own").read_bytes() == CONTENT


def check_outcomes(scene: Scene, user: Session) -> None:
    """A caller learns the outcome of its own file's task, and not that of another."""
    private, own = scene.inodes["team/private"], scene.inodes["team/own"]
    ticket = must(scene.admin.bucket_call(private, submit={"kind": "release"}), errno.EINPROGRESS)["task"]
    failure = {"task": scene.take(scene.admin)[0]["id"], "state": "ended", "error": errno.EIO, "message": "secret"}
    must(scene.admin.bucket_call(1, report=[failure]))
    outcome = must(scene.admin.bucket_call(private, submit={"kind": "release", "task": ticket}), errno.EIO)
    assert outcome["message"] == "secret"
    assert must(user.bucket_call(own, submit={"kind": "release", "task": ticket}), errno.EINPROGRESS)["task"] != ticket


def check_snapshot(scene: Scene, sessions: dict[str, Session]) -> None:
    """Only those who may remove a snapshot can make it depend on the bucket."""
    subprocess.run([scene.tfs, "snapshot", "create", scene.mount / "team", "kept"], check=True)
    sealed = (scene.mount / "team/.snapshots/kept/own").stat().st_ino
    for key, uid, expected in [
        ("client", 0, "srlx"),
        ("client", USER, "sr"),
        ("directory", 0, "sr"),
        ("user", 0, "sr"),
    ]:
        sessions[key].client.identity = {"uid": uid, "gid": uid}
        assert (found := rights_of(sessions[key], sealed)) == expected, f"the key {key} as user {uid}: {found}"


@contextlib.contextmanager
def as_user(uid: int) -> Iterator[None]:
    os.seteuid(uid)
    try:
        yield
    finally:
        os.seteuid(0)


def check_mount(scene: Scene) -> None:
    """The mount has the admin key, but does not lend it to its users."""

    def call(uid: int, name: str, /, **request: object) -> int:
        message = bytes.fromhex(scene.admin.client.command("encode", type="bucket.Request", value=request)["bytes"])
        buffer = bytearray(struct.pack("<II", 0, len(message)) + message.ljust(IOCTL_MESSAGE_BYTES, b"\0"))
        with open(scene.mount / name, "rb") as file, as_user(uid):
            try:
                fcntl.ioctl(file, BUCKET_IOCTL, buffer)
            except OSError as error:
                return error.errno or 0
        return struct.unpack_from("<I", buffer)[0]

    before = scene.origins()
    for name, value in ADMIN_BUCKET_REQUESTS.items():
        assert call(USER, "team/own", **{name: value}) == errno.EPERM, name
    assert call(USER, "team/readable", state=None) == 0
    for kind in ("release", "export"):
        assert call(USER, "team/readable", submit={"kind": kind}) == errno.EACCES, kind
        assert call(USER, "team/own", submit={"kind": kind}) == errno.EINPROGRESS, kind
    # The layout of a released file does not release another.
    must(scene.admin.bucket_call(scene.inodes["team/readable"], commitRelease=origin_of("team/readable")))
    copy = scene.mount / "team/copy"
    copy.touch()
    with contextlib.suppress(OSError):
        os.setxattr(copy, "trainfs.layout", os.getxattr(scene.mount / "team/readable", "trainfs.layout"))
    file = must(scene.admin.bucket_call(copy.stat().st_ino, state=None))["file"]
    assert not file["released"] and not file.get("origin"), file
    assert len(scene.origins()) == len(before)


def main() -> None:
    scene = Scene(*sys.argv[1:])
    sessions = {key: scene.session(key) for key in ("client", "read-only", "directory", "user", "squash")}
    sessions["admin"] = scene.admin
    scene.take(scene.admin)
    check_admin_requests(scene, sessions)
    check_file_rights(scene, sessions)
    serve_tasks(scene)
    check_outcomes(scene, sessions["user"])
    check_snapshot(scene, sessions)
    check_mount(scene)
    for client in scene.clients:
        client.close()


if __name__ == "__main__":
    main()
