"""fragment_keys.py PROGRAM TFS CLUSTER MOUNT PORT: see test/cluster/parity/parity_keys.sh.

No bulk operation destroys an object. The nearest are a punch, and the end of the move that has written a fragment.
"""

import json
import os
import subprocess
import sys
from dataclasses import replace
from pathlib import Path

import bulk_probes
from bulk_probes import (
    BORROW,
    IO_ERROR,
    KEYS_WITH_GRANTS,
    NEEDS,
    OK,
    PUNCH,
    READ,
    READ_WRITE,
    SYNC,
    WRITE,
    Channel,
    Stored,
    is_refused,
)
from probe_client import Client, Cluster, Verdict, error_of, wait_for
from probe_files import CONTENT_BYTES
from session_probes import MOVE_TOKEN

from raw import object_id, worker_of

ROOT = Path(os.environ["ROOT"])
UNIT_BYTES, WRITTEN = 1 << 20, b"CHANGED!"
DATA, PARITY = 0, 4  # the numbers of two fragments
READS = [op for op in NEEDS if op not in (WRITE, PUNCH, SYNC, BORROW)]
# The encoded files that each valid key may read.
READABLE = {
    "admin": ("team/open", "team/closed", "outside"),
    "client": ("team/open", "team/closed", "outside"),
    "read-only": ("team/open", "team/closed", "outside"),
    "directory": ("team/open", "team/closed"),
    "squash": ("team/open", "outside"),
    "user": ("team/open", "outside"),
}
INVALID_KEYS = "none", "foreign", "revoked"
PLAIN = "team/plain"  # Everybody may write it. It has copies.


class Scene:
    def __init__(self, program: str, tfs: str, directory: str, mount: str, port: str) -> None:
        self.tfs, self.directory, self.mount = tfs, Path(directory), Path(mount)
        self.cluster = Cluster(program, str(ROOT / "include/trainfs/protocol"), [int(port)])
        self.verdict = Verdict()
        self.clients = {key: self.client(key).mount() for key in READABLE}
        self.admin = self.clients["admin"]
        self.channels = {key: Channel(client, client.sessions[0]) for key, client in self.clients.items()}

    def client(self, key: str) -> Client:
        return Client(self.cluster, key, None if key == "none" else f"{self.directory}/keys/{key}.key")

    def inode(self, name: str) -> int:
        return (self.mount / name).stat().st_ino

    def cluster_map(self) -> dict:
        return self.admin.sessions[0].results("map")["map"]

    def fragment(self, name: str, number: int, layout: str = "") -> Stored:
        """Of the file's own layout, unless one is given."""
        inode, cluster_map = self.inode(name), self.cluster_map()
        layout = layout or self.admin.sessions[0].results("getattr", inode=inode)["node"]["layout"]
        place = self.admin.command("locate", layout=layout, rows=cluster_map["chains"])
        listing = subprocess.check_output([self.tfs, "chain", "list", "--all", "--json", self.mount])
        group = next(each for each in json.loads(listing)["chains"] if each["chain"] == place["name"])
        index = next(member["ost"] for member in group["members"] if member["fragment"] == number)
        ost = next(each for each in cluster_map["osts"] if each["index"] == index)
        fragment = object_id(inode, place["generation"], stripe=(number + 1) << 16)
        worker = worker_of(fragment, len(ost["ports"]))
        where = index, ost["uuid"], worker, ost["ports"][worker], place["chain"], group["epoch"]
        return Stored(inode, fragment.hex(), *where, place["generation"])

    def stored_bytes(self, fragment: Stored) -> bytes | None:
        path = next(self.directory.glob(f"ost{fragment.ost}/objects/*/*/{fragment.object}"), None)
        return path and path.read_bytes()

    def with_grants(self, key: str, stored: Stored) -> Stored:
        return bulk_probes.with_grants(self.clients[key].sessions[0], stored) if key in KEYS_WITH_GRANTS else stored

    def grants(self, key: str, *objects: Stored) -> set[int]:
        """All that the MDS gives the key for these objects, each also with widened access bits, and no grant."""
        found = {0}
        for stored in objects if key in KEYS_WITH_GRANTS else ():
            request = {"inodes": [stored.inode] * 2, "generations": [stored.generation] * 2, "accesses": [1, 2]}
            reply = self.clients[key].sessions[0].results("grant", **request)
            found.update(reply["grants"], reply["objectGrants"])
        return found | {grant | READ_WRITE for grant in found if grant}

    def require(self, condition: object, key: str, op: int | str, what: str, reply: dict) -> None:
        self.verdict.require(condition, f"{key}: bulk operation {op} on {what}: {reply}")

    def require_refusal(self, key: str, op: int | str, what: str, stored: Stored, grants: set[int]) -> None:
        for grant in grants:
            reply = self.channels[key].send(op, replace(stored, grant=grant, write_grant=0))
            self.require(is_refused(reply), key, op, f"{what} with the grant {grant:x}", reply)


def probe_reads(scene: Scene, key: str, name: str, fragment: Stored, plain: Stored) -> None:
    what = f"fragment {fragment.object} of {name}"
    if name not in READABLE[key]:
        grants = scene.grants(key, fragment, plain)
        for op in (*READS, BORROW):
            scene.require_refusal(key, op, what, fragment, grants)
        return
    granted = scene.with_grants(key, fragment)
    for op in READS:
        reply = scene.channels[key].send(op, granted)
        is_right = op != READ or reply.get("payload") == scene.stored_bytes(fragment)[:CONTENT_BYTES].hex()
        scene.require(reply.get("status") == OK and is_right, key, op, what, reply)
        if granted.grant:
            scene.require_refusal(key, op, what, fragment, scene.grants(key, plain))


def probe_sealed(scene: Scene, key: str, fragment: Stored, grants: set[int]) -> None:
    """The requests name its group, or its OST as a chain of one copy."""
    client, before = scene.clients[key], scene.stored_bytes(fragment)
    version = next(ost["chainVersion"] for ost in scene.cluster_map()["osts"] if ost["index"] == fragment.ost)
    single = replace(fragment, chain=fragment.ost, chain_version=version)
    routes = [(scene.channels[key], each) for each in (fragment, replace(fragment, offset=len(before)), single)]
    routes.append((Channel(client, client.sessions[0], version=3), single))
    for channel, stored in routes:
        for op in (WRITE, PUNCH):
            for grant in grants:
                reply = channel.send(op, replace(stored, grant=grant, write_grant=0))
                scene.require(is_refused(reply) or reply["status"] == IO_ERROR, key, op, f"the sealed {stored}", reply)
    reply = scene.channels[key].send(BORROW, replace(single, grant=max(grants)))
    scene.require(not reply.get("descriptor"), key, BORROW, f"the sealed {single}", reply)
    scene.verdict.require(scene.stored_bytes(fragment) == before, f"{key}: has changed the sealed {fragment}")


def probe_encoding(scene: Scene, mover: str, plain: Stored) -> None:
    """The mover writes and seals one fragment of a new layout. Its grant then changes nothing."""
    session, channel = scene.clients[mover].sessions[0], scene.channels[mover]
    move = {"inode": plain.inode, "token": MOVE_TOKEN}
    layout = session.results("getattr", inode=plain.inode)["node"]["layout"]
    request = {**move, "layout": layout, "dataFragments": 4, "parityFragments": 2}
    target = session.results("beginMove", request=request)["move"]["target"]
    fragment = scene.with_grants(mover, scene.fragment(PLAIN, DATA, target))
    sealer = replace(fragment, grant=fragment.write_grant)

    def require_status(op: int, stored: Stored, status: int, state: str) -> None:
        reply = channel.send(op, stored)
        scene.require(reply.get("status") == status, mover, op, f"{state} fragment", reply)

    require_status(WRITE, fragment, OK, "a new")
    require_status(SYNC, sealer, IO_ERROR, "a short")
    require_status(WRITE, replace(fragment, offset=UNIT_BYTES - len(WRITTEN)), OK, "a short")
    for op in (WRITE, PUNCH, SYNC):
        other = replace(fragment, offset=0 if op == SYNC else len(WRITTEN))
        scene.require_refusal("read-only", op, "an unsealed fragment", other, {0, fragment.write_grant})
        for key in (key for key in KEYS_WITH_GRANTS if key != mover):
            grants = scene.grants(key, fragment, plain) | {fragment.write_grant}
            scene.require_refusal(key, op, "the unsealed fragment of another session", other, grants)
    if fragment.grant:
        grants = {fragment.grant, *scene.grants(mover, plain)}
        scene.require_refusal(mover, SYNC, "an unsealed fragment", fragment, grants)
    for key in (key for key in READABLE if key != mover):
        scene.clients[key].sessions[0].call("endMove", **move)
    reply = session.call("continueMove", **move)
    scene.verdict.require(error_of(reply) == 0, f"{mover}: another session has ended its move: {reply}")
    require_status(READ, fragment, IO_ERROR, "an unsealed")
    require_status(PUNCH, fragment, IO_ERROR, "an unsealed")
    require_status(SYNC, sealer, OK, "a complete")
    require_status(READ, fragment, OK, "a sealed")
    require_status(WRITE, fragment, IO_ERROR, "a sealed")
    wanted = WRITTEN.ljust(UNIT_BYTES - len(WRITTEN), b"\0") + WRITTEN
    scene.verdict.require(scene.stored_bytes(fragment) == wanted, f"{mover}: a refused request has changed {fragment}")
    probe_sealed(scene, mover, fragment, {fragment.grant, fragment.write_grant})
    reply = session.call("commitMove", generation=fragment.generation, **move)
    scene.verdict.require(error_of(reply) != 0, f"{mover}: has installed a layout with one fragment: {reply}")
    session.call("endMove", **move)
    wait_for(lambda: not any(scene.directory.glob(f"ost*/objects/*/*/{fragment.object}")), "the fragment's destruction")


def probe_all(scene: Scene) -> None:
    plain = bulk_probes.locate(scene.admin, scene.inode(PLAIN), scene.cluster_map())
    fragments = [(name, scene.fragment(name, number)) for name in READABLE["admin"] for number in (DATA, PARITY)]
    for key in READABLE:
        for name, fragment in fragments:
            probe_reads(scene, key, name, fragment, plain)
            if name == "team/open":
                probe_sealed(scene, key, fragment, scene.grants(key, fragment, plain))
    for key in INVALID_KEYS:
        client = scene.client(key)
        bulk_probes.probe_foreign_session(client, scene.admin.sessions[0], fragments[0][1], scene.verdict)
        client.close()
    for mover in ("admin", *KEYS_WITH_GRANTS):
        probe_encoding(scene, mover, plain)
    for client in scene.clients.values():
        client.close()


def main() -> int:
    scene = Scene(*sys.argv[1:])
    try:
        probe_all(scene)
    finally:
        print(*scene.verdict.failures, f"{scene.verdict.checks} checks, {len(scene.verdict.failures)} failed", sep="\n")
    return 1 if scene.verdict.failures else 0


if __name__ == "__main__":
    sys.exit(main())
