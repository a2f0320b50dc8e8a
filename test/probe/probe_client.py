"""One trainfs-probe process with one key: its connections, its sessions, and all that the servers send to it."""

import errno
import json
import os
import subprocess
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, field

FSNAME = "trainfs"
HELLO = {"protocolVersion": 4, "highestLevel": 0xFFFF}
ROOT_IDENTITY = {"uid": 0, "gid": 0, "groups": [0]}
CALLBACK = {"pauseWrites": {"paused": True}}  # the other methods return default values
RENEW_SECONDS = 2
WAIT_SECONDS = 60
ACCESS_DENIED = "access denied: "


@dataclass(frozen=True)
class Cluster:
    """The minicluster under test. All its servers listen on 127.0.0.1."""

    program: str
    schemas: str
    mdt_ports: list[int]


@dataclass
class Verdict:
    checks: int = 0
    failures: list[str] = field(default_factory=list)

    def require(self, condition: object, message: str) -> None:
        self.checks += 1
        if not condition:
            self.failures.append(message)


def wait_for(condition: Callable[[], object], what: str) -> None:
    deadline = time.monotonic() + WAIT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.02)


def mdt_of(inode: int) -> int:
    return inode >> 48


def error_of(reply: dict) -> int | str:
    """The errno of an RPC reply, or the text of its exception."""
    if "exception" in reply:
        return reply["exception"]
    results = reply["results"]
    return results.get("reply", results.get("opened", results)).get("error", 0)


def describe(error: int | str) -> str:
    return error if isinstance(error, str) else errno.errorcode.get(error, "success")


class Client:
    def __init__(self, cluster: Cluster, name: str, key_file: str | None, reserved_port: bool = False) -> None:
        self.cluster = cluster
        self.name = name
        self.key_file = key_file
        self.reserved_port = reserved_port
        self.identity = ROOT_IDENTITY
        self.callbacks: list[str] = []
        self.sessions: list[Session] = []
        self._received = bytearray()
        self._lock = threading.Lock()
        self._closed = threading.Event()
        self._process = subprocess.Popen(
            [cluster.program, cluster.schemas], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        self._renewer = threading.Thread(target=self._renew, daemon=True)
        self._renewer.start()

    def close(self) -> None:
        self._closed.set()
        self._renewer.join()
        for session in list(self.sessions):
            session.end()
        self._process.communicate()

    def _renew(self) -> None:
        while not self._closed.wait(RENEW_SECONDS):
            for session in list(self.sessions):
                session.call("renew")

    def command(self, name: str, **arguments: object) -> dict:
        with self._lock:
            print(json.dumps({"do": name, **arguments}), file=self._process.stdin, flush=True)
            line = self._process.stdout.readline()
            if not line:
                raise RuntimeError(f"trainfs-probe failed with the key '{self.name}' on: {name} {arguments}")
            reply = json.loads(line)
            self._received += bytes.fromhex(reply.pop("received"))
            self.callbacks += reply.pop("callbacks")
            return reply

    def take_received(self) -> bytes:
        with self._lock:
            received, self._received = bytes(self._received), bytearray()
            return received

    def connect(self, port: int) -> dict:
        return self.command("connect", port=port, key=self.key_file, reserved=self.reserved_port)

    def call(self, handle: int, method: str, params: dict | None = None, pipelined: list | None = None) -> dict:
        return self.command("call", handle=handle, method=method, params=params or {}, pipelined=pipelined or [])

    def greet(self, mdt: int) -> int:
        """The Mds interface on a new connection. The key must be valid."""
        connection = self.connect(self.cluster.mdt_ports[mdt])
        assert "handle" in connection, f"{self.name}: {connection}"
        reply = self.call(connection["handle"], "Mds.hello", HELLO)
        assert "results" in reply, f"{self.name}: {reply}"
        return connection["handle"]

    def request_session(self, mdt: int, **request: object) -> tuple[int, dict]:
        mds = self.greet(mdt)
        request = {"fsname": FSNAME, "clientName": f"probe-{self.name}-{os.getpid()}", "callback": CALLBACK, **request}
        return mds, self.call(mds, "Mds.openSession", {"request": request})

    def open_session(self, mdt: int, **request: object) -> "Session":
        self.sessions.append(Session(self, mdt, request))
        return self.sessions[-1]

    def mount(self) -> "Client":
        for mdt in range(len(self.cluster.mdt_ports)):
            self.open_session(mdt)
        return self

    def session_for(self, inode: int) -> "Session":
        """The newest session with the MDT of that inode."""
        return next(session for session in reversed(self.sessions) if session.mdt == mdt_of(inode))


class Session:
    def __init__(self, client: Client, mdt: int, request: dict) -> None:
        self.client = client
        self.mdt = mdt
        self.sequence = 0
        self._adopt(*client.request_session(mdt, **request))

    def _adopt(self, mds: int, reply: dict) -> None:
        assert error_of(reply) == 0, f"{self.client.name} has no session: {reply}"
        opened = reply["results"]["opened"]
        self.mds, self.handle, self.id, self.epoch = mds, opened["session"], opened["id"], opened["epoch"]

    def resume(self, **claims: object) -> None:
        self._adopt(*self.client.request_session(self.mdt, resumeId=self.id, resumeEpoch=self.epoch, **claims))

    def call(self, method: str, /, **params: object) -> dict:
        return self.client.call(self.handle, f"Session.{method}", params)

    def results(self, method: str, /, **params: object) -> dict:
        reply = self.call(method, **params)
        assert error_of(reply) == 0, f"{self.client.name}: {method} {params}: {describe(error_of(reply))}"
        return reply["results"]

    def execute(self, **operation: object) -> dict:
        return self._in_slot("execute", identity=self.client.identity, op=operation)

    def batch(self, *changes: dict) -> dict:
        return self._in_slot("executeBatch", changes=changes)

    def bucket_call(self, inode: int, /, **request: object) -> dict:
        """The results are the fields of the Reply in buckets.capnp, and `error`."""
        encoded = self.client.command("encode", type="bucket.Request", value=request)["bytes"]
        reply = self.call("bucketCall", inode=inode, identity=self.client.identity, request=encoded)
        if "results" in reply and (encoded := reply["results"].pop("reply", "")):
            reply["results"] |= self.client.command("decode", type="bucket.Reply", bytes=encoded)["value"]
        return reply

    def _in_slot(self, method: str, **params: object) -> dict:
        self.sequence += 1
        return self.call(method, slot=0, sequence=self.sequence, **params)

    def end(self) -> dict:
        self.client.sessions.remove(self)
        return self.call("end", settled=True)
