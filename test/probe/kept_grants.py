"""kept_grants.py PROGRAM TFS CLUSTER MOUNT LIMITED_MOUNT PORT: see test/cluster/snapshots/write_grants_end.sh."""

import errno
import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

from bulk_probes import DENIED, OK, PUNCH, READ, WRITE, Channel, Stored, locate, with_grants
from probe_client import Client, Cluster, error_of

ROOT = Path(os.environ["ROOT"])
CONTENT = os.urandom(200_000)


class Scene:
    def __init__(self, program: str, tfs: str, directory: str, mount: str, limited: str, port: str) -> None:
        self.program, self.directory, self.team, self.limited = tfs, directory, Path(mount, "team"), Path(limited)
        self.cluster = Cluster(program, str(ROOT / "include/trainfs/protocol"), [int(port)])
        self.admin, self.tenant = self.client("admin"), self.client("limited")
        self.session = self.tenant.sessions[0]

    def client(self, key: str) -> Client:
        return Client(self.cluster, key, f"{self.directory}/keys/{key}.key").mount()

    def tfs(self, *arguments: object) -> None:
        subprocess.run([self.program, *map(str, arguments)], check=True)

    def objects(self, path: Path) -> Stored:
        return locate(self.admin, path.stat().st_ino, self.admin.sessions[0].results("map")["map"])

    def status(self, op: int, stored: Stored) -> int | None:
        return Channel(self.tenant, self.session).send(op, stored).get("status")

    def require_no_writes(self, kept: Stored) -> None:
        fresh = with_grants(self.session, kept)
        assert fresh.write_grant == 0, "the MDS gave a write grant for shared objects"
        for stored in (kept, replace(kept, write_grant=0), fresh):
            for op in (WRITE, PUNCH):
                assert self.status(op, stored) == DENIED, f"bulk operation {op} with {stored}"


def kept_grant_ends(scene: Scene) -> None:
    (scene.limited / "file").write_bytes(CONTENT)
    kept = with_grants(scene.session, scene.objects(scene.team / "file"))
    assert scene.status(WRITE, kept) == OK
    with open(scene.limited / "file", "r+b", buffering=0) as file:
        file.write(CONTENT)
    with open(scene.limited / "log", "wb", buffering=0) as log:
        log.write(CONTENT)
        scene.tfs("snapshot", "create", scene.team, "one")
        scene.require_no_writes(kept)
        log.write(b"more")
        assert error_of(scene.session.call("revokeWriteGrants")) == 0
        log.write(b"more")  # with an outdated grant
        os.fsync(log.fileno())
    with open(scene.limited / "file", "ab") as file:
        file.write(b"more")
    scene.require_no_writes(kept)
    assert (scene.team / "log").read_bytes() == CONTENT + b"moremore"
    assert (scene.team / "file").read_bytes() == CONTENT + b"more"
    for name in ("file", "log"):
        assert (scene.limited / ".snapshots/one" / name).read_bytes() == CONTENT


def clone_hides_its_source(scene: Scene) -> None:
    source = scene.team.parent / "source"
    source.write_bytes(CONTENT)
    scene.tfs("clone", source, scene.team / "clone")
    shared = scene.objects(source)
    with open(source, "ab") as file:
        file.write(b"secret")
    later = scene.objects(source)
    generations = [shared.generation, later.generation]
    reply = scene.session.results("grant", inodes=[shared.inode] * 2, generations=generations, accesses=[1, 1])
    grant, of_later = reply["objectGrants"]
    assert reply["grants"] == [0, 0] and of_later == 0, reply
    assert scene.status(READ, replace(shared, grant=grant)) == OK
    assert scene.status(READ, replace(later, grant=grant)) == DENIED
    assert (scene.limited / "clone").read_bytes() == CONTENT


def main() -> None:
    scene = Scene(*sys.argv[1:])
    reader = scene.client("reader")
    assert error_of(reader.sessions[0].call("revokeWriteGrants")) == errno.EROFS
    assert error_of(reader.sessions[0].call("bufferWrites")) == errno.EROFS
    assert error_of(scene.session.call("bufferWrites")) == 0
    kept_grant_ends(scene)
    clone_hides_its_source(scene)
    for client in (reader, scene.tenant, scene.admin):
        client.close()


if __name__ == "__main__":
    main()
