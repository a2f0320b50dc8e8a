"""A probe for each bulk operation and for short-circuit reads. They name objects directly, with any grant."""

from dataclasses import dataclass, replace

from probe_client import Client, Session, Verdict, mdt_of, wait_for
from probe_files import CONTENT_BYTES, May, Place, markers, rights

from raw import object_id, worker_of

# BulkOp and BulkStatus in bulk.h.
HELLO, READ, WRITE, PUNCH, SYNC, STAT, SEEK_DATA, SEEK_HOLE, RESERVE, PEER_HELLO, CHECKSUMS = 1, 2, 3, 4, *range(6, 13)
OK, IO_ERROR, STALE_SESSION, RETRY, ASK_HEAD, DENIED = 0, 1, 2, 5, 7, 8
BORROW = "short-circuit read"
NEEDS = {
    **dict.fromkeys([READ, STAT, SEEK_DATA, SEEK_HOLE, CHECKSUMS, BORROW, SYNC], May.READ),
    **dict.fromkeys([WRITE, PUNCH], May.WRITE),
}
LENGTHS = {READ: CONTENT_BYTES, CHECKSUMS: CONTENT_BYTES, WRITE: 8, PUNCH: 8}
CLONE = 13  # test/unit/oss/test_key_access.cc tries it with each pair of grants.
COVERED = {HELLO, RESERVE, PEER_HELLO, CLONE, *NEEDS} - {BORROW}
FILES = ("data", "copy")  # with one copy, and with two
KEYS_WITH_GRANTS = ("directory", "user", "squash")
READ_WRITE = 3  # the access bits of a grant


@dataclass(frozen=True)
class Stored:
    """The first object of a file."""

    inode: int
    object: str
    ost: int
    uuid: str
    worker: int
    port: int
    chain: int
    chain_version: int
    generation: int
    grant: int = 0
    write_grant: int = 0  # if not 0, it is sent in place of `grant` with a write or punch
    offset: int = 0

    def grant_for(self, op: int) -> int:
        return self.write_grant if op in (WRITE, PUNCH) and self.write_grant else self.grant


def locate(admin: Client, inode: int, cluster_map: dict) -> Stored:
    layout = admin.session_for(inode).results("getattr", inode=inode)["node"]["layout"]
    place = admin.command("locate", layout=layout, rows=cluster_map.get("chains", []))
    ost = next(ost for ost in cluster_map["osts"] if ost["index"] == place["ost"])
    name = object_id(inode, place["generation"])
    worker = worker_of(name, len(ost["ports"]))
    version = place.get("epoch", ost["chainVersion"])
    where = (ost["index"], ost["uuid"], worker, ost["ports"][worker], place["chain"], version)
    return Stored(inode, name.hex(), *where, place["generation"])


def with_grants(session: Session, stored: Stored) -> Stored:
    """With the file grant and the object grant for writing that the MDS gives, if any."""
    reply = session.results("grant", inodes=[stored.inode], generations=[stored.generation], accesses=[2])
    return replace(stored, grant=reply["grants"][0], write_grant=reply["objectGrants"][0])


def is_refused(reply: dict) -> bool:
    if "exception" in reply:
        return True
    has_nothing = not (reply["payload"] or reply.get("checksums") or reply.get("descriptor"))
    return reply["status"] in (DENIED, STALE_SESSION) and has_nothing


class Channel:
    """Sends requests with the key of `client` in a session, which need not be its own."""

    def __init__(self, client: Client, session: Session, version: int = 4) -> None:
        self.client = client
        self.session = {"session": session.id, "epoch": session.epoch}
        self.version = version
        self._handles: dict[tuple, int] = {}

    def send(self, op: int | str, *objects: Stored) -> dict:
        """Repeats a request while the reply is temporary."""
        reply: dict = {}

        def is_final() -> bool:
            nonlocal reply
            reply = self._attempt(op, objects)
            return reply.get("status") not in (RETRY, ASK_HEAD)

        wait_for(is_final, f"a final reply to bulk operation {op}")
        return reply

    def _attempt(self, op: int | str, objects: tuple[Stored, ...]) -> dict:
        """Sends a hello first, and goes on whatever its reply is. After an exception it connects again."""
        stored = objects[0]
        address = (op == BORROW, op == PEER_HELLO, stored.ost, stored.worker)
        if address not in self._handles:
            where = {"uuid": stored.uuid, "worker": stored.worker} if op == BORROW else {"port": stored.port}
            connection = self.client.command("connectBulk", key=self.client.key_file, **where)
            if "exception" in connection:
                return connection
            self._handles[address] = connection["handle"]
            if op not in (BORROW, PEER_HELLO, HELLO):
                wait_for(lambda: self._exchange(connection["handle"], HELLO, objects).get("status") != RETRY, "a hello")
        handle = self._handles[address]
        reply = self._borrow(handle, stored) if op == BORROW else self._exchange(handle, op, objects)
        if "exception" in reply:
            del self._handles[address]
        return reply

    def _borrow(self, handle: int, stored: Stored) -> dict:
        request = {"object": stored.object, "chainVersion": stored.chain_version, **self.session}
        if stored.chain != stored.ost:
            request["chain"] = stored.chain
        if self.client.key_file:
            request["grant"] = stored.grant
        return self.client.command("borrow", handle=handle, **request)

    def _exchange(self, handle: int, op: int, objects: tuple[Stored, ...]) -> dict:
        first = objects[0]
        extents = [
            {"object": each.object, "offset": each.offset, "length": LENGTHS.get(op, 0), "grant": each.grant_for(op)}
            for each in objects
        ]
        return self.client.command(
            "exchange",
            handle=handle,
            op=op,
            version=self.version,
            ost=first.ost if self.version == 4 else 0,
            chain=first.ost if op == HELLO else first.chain,
            chainVersion=first.chain_version,
            lane={HELLO: first.ost * 128 + self.version, RESERVE: 4096}.get(op, 0),
            extents=extents if op in NEEDS else [],
            payload=(b"CHANGED!" * len(objects)).hex() if op == WRITE else "",
            **self.session,
        )


class BulkProbes:
    """Of one valid client or admin key, which has sessions."""

    def __init__(self, client: Client, own: list[Place], objects: dict[int, Stored], verdict: Verdict) -> None:
        self.client = client
        self.own = own
        self.objects = objects
        self.verdict = verdict
        self.channels = [Channel(client, session) for session in client.sessions]
        self.old_channels = [Channel(client, session, version=3) for session in client.sessions]

    def with_grant(self, inode: int, session: Session | None = None) -> Stored:
        """With the grant that the MDS gives for the file, if any."""
        if self.client.name not in KEYS_WITH_GRANTS:
            return self.objects[inode]
        return with_grants(session or self.client.session_for(inode), self.objects[inode])

    def require_refusal(self, channel: Channel, what: str, op: int | str, *objects: Stored) -> None:
        reply = channel.send(op, *objects)
        self.verdict.require(is_refused(reply), f"{self.client.name}: bulk operation {op} {what}: {reply}")

    def forbidden(self, place: Place) -> None:
        mdt, allowed = mdt_of(place.directory), rights(self.client.name, place.kind)
        for file in FILES:
            stored, mine = self.with_grant(place.inodes[file]), self.with_grant(self.own[mdt].inodes[file])
            grants = {stored.grant: "the MDS's grant", 0: "no grant"}
            if mine.grant:
                grants |= {mine.grant: "another file's grant", stored.grant | READ_WRITE: "a widened grant"}
                grants |= {mine.write_grant: "another file's write grant"}
            for op in (op for op, needs in NEEDS.items() if needs not in allowed):
                where = f"on {file} in {place.path}"
                for grant, which in grants.items():
                    self.require_refusal(self.channels[mdt], f"{where} with {which}", op, replace(stored, grant=grant))
                self.require_refusal(self.channels[1 - mdt], f"{where} in the other MDT's session", op, stored)
                if op in (READ, WRITE) and file == "data":
                    self.require_refusal(self.old_channels[mdt], f"{where} in version 3", op, stored)
                    self.require_refusal(self.channels[mdt], f"{where} as a second extent", op, mine, stored)

    def forbidden_reuse(self, victim: Session) -> None:
        """A grant is valid in one session, and a session with one key."""
        inode = self.own[victim.mdt].inodes["data"]
        stored = self.with_grant(inode)
        probe_foreign_session(self.client, victim, stored, self.verdict)
        if not stored.grant:
            return
        second = self.client.open_session(victim.mdt)
        channel = Channel(self.client, second)
        for op in NEEDS:
            self.require_refusal(channel, "with the grant of another session", op, stored)
        reply = channel.send(READ, self.with_grant(inode, second))
        self.verdict.require(reply.get("status") == OK, f"{self.client.name}: read in a second session: {reply}")
        second.end()

    def allowed(self, place: Place, with_changes: bool) -> None:
        mdt, allowed = mdt_of(place.directory), rights(self.client.name, place.kind)
        for file in FILES:
            stored = self.with_grant(place.inodes[file])
            attempts = [(self.old_channels[mdt], READ)] if file == "data" else []
            for channel, op in attempts + [(self.channels[mdt], op) for op in NEEDS]:
                if NEEDS[op] not in allowed or (op in (WRITE, PUNCH, SYNC) and not with_changes):
                    continue
                reply = channel.send(op, stored)
                has_data = op not in (READ, BORROW) or markers(May.READ, place.kind)[0].hex() in reply.get(
                    "payload", ""
                )
                what = f"{self.client.name}: the allowed bulk operation {op} on {file} in {place.path} failed: {reply}"
                self.verdict.require(reply.get("status") == OK and has_data, what)


def probe_foreign_session(client: Client, victim: Session, stored: Stored, verdict: Verdict) -> None:
    """Every operation in a live session of another key."""
    for op in (HELLO, RESERVE, *NEEDS):
        reply = Channel(client, victim).send(op, stored)
        verdict.require(is_refused(reply), f"{client.name}: bulk operation {op} in another key's session: {reply}")
    reply = Channel(client, victim).send(PEER_HELLO, stored)
    as_expected = reply.get("status") == OK if client.name == "server" else is_refused(reply)
    verdict.require(as_expected, f"{client.name}: peer hello: {reply}")
