"""Queries and changes a running file system through tfs, on a host that has the admin key."""

from __future__ import annotations

import errno
import fcntl
import itertools
import re
from typing import Any

from . import bucket_agent
from .keys import key_path
from .system import STATE_DIR, Failure, Json, Outcome, attempt, read_text, write_text

MDS_PORT = 7171
OST_INDEX_MAX = 65534
NEXT_INDEX_FILE = STATE_DIR / "next-ost-index"


def bracketed(address: str) -> str:
    return f"[{address}]" if ":" in address else address


def replica_address(address: str) -> str:
    """As `tfs mds status` shows it."""
    return f"{bracketed(address)}:{MDS_PORT}"


class Cluster:
    def __init__(self, source: str) -> None:
        self.source = source
        self.fsname = source.rpartition(":/")[2]
        self.key = key_path(self.fsname, "admin")

    def attempt(self, *words: str, seconds: float = 120) -> Outcome:
        return attempt("tfs", "--key", self.key, *words, self.source, seconds=seconds)

    def run(self, *words: str, seconds: float = 120) -> Outcome:
        outcome = self.attempt(*words, seconds=seconds)
        if outcome.status != 0:
            raise Failure(outcome.reason)
        return outcome

    def run_on_root(self, mode: str, *words: str) -> Outcome:
        """For a command that takes a path. The mount is private, and ends with the command. `mode` is ro or rw."""
        script = 'mount -t tmpfs none /mnt && mkdir /mnt/m && mount -t trainfs -o "$1,key=$2" "$3" /mnt/m && '
        script += '{ key=$2; shift 3; tfs --key "$key" "$@" /mnt/m; status=$?; umount /mnt/m; exit $status; }'
        # A mount would wait for the hosts of the source that are not replicas yet.
        source = ",".join(each["address"] for each in self.replicas()) + f":/{self.fsname}"
        outcome = attempt("unshare", "--mount", "sh", "-c", script, "sh", mode, self.key, source, *words)
        if outcome.status != 0:
            raise Failure(outcome.reason)
        return outcome

    def query(self, *words: str) -> Any:
        return self.run(*words, "--json").json()

    def replicas(self) -> list[Json]:
        """Fails unless there is a leader."""
        outcome = self.attempt("mds", "status", "--json")
        replicas: list[Json] = outcome.json()
        if not any(each["role"] == "leader" and each["active"] for each in replicas):
            raise Failure(outcome.reason)
        return replicas

    def health(self) -> Json:
        outcome = self.attempt("health", "--json")
        reports: list[Json] = outcome.json()
        if outcome.status not in (0, 1, 2) or not reports:
            raise Failure(outcome.reason)
        return reports[0]

    def osts(self) -> list[Json]:
        outcome = self.attempt("osts", "--json")
        if outcome.status == errno.ENOTTY:
            outcome = self.run_on_root("ro", "osts", "--json")  # The tfs of release 0.2.0 takes only a path.
        if outcome.status != 0:
            raise Failure(outcome.reason)
        wanted = ("index", "uuid", "address", "active", "lost", "node", "rack", "draining")
        return [{key: ost[key] for key in wanted} for ost in outcome.json()]

    def was_removed(self, index: int) -> bool:
        """For an index that osts() does not list. Only for a removed OST does tfs go on to read all inodes."""
        outcome = self.attempt("ost", "drain", "--status", str(index), seconds=30)
        if outcome.status not in (0, None, errno.ENOENT):
            raise Failure(outcome.reason)
        return outcome.status != errno.ENOENT

    def parameters(self) -> dict[str, int | None]:
        listed = self.query("get_param")
        return {each["name"]: each["default"] if each["value"] is None else each["value"] for each in listed}

    def buckets(self) -> list[Json]:
        return list(self.query("bucket", "status")["buckets"])

    def linked_buckets(self) -> list[str] | None:
        """None if that is unknown, as while a further MDT is down. That must not keep a run from repairing it."""
        outcome = self.attempt("bucket", "status", "--json", seconds=30)
        return [each["bucket"] for each in outcome.json()["buckets"] if each["link"]] if outcome.status == 0 else None

    def describe(self, seen: list[int], wanted_count: int) -> Json:
        """`seen` are the indexes on the hosts' disks. `free` gets `wanted_count` indexes that nothing has ever had."""
        replicas, osts = self.replicas(), self.osts()
        listed = {ost["index"] for ost in osts}
        first = max([next_index(), *(index + 1 for index in (*listed, *seen))])
        unused = (index for index in range(first, OST_INDEX_MAX + 1) if not self.was_removed(index))
        levels = self.attempt("upgrade", "--status", "--json").json()
        return {
            "fs_uuid": next(each["fs_uuid"] for each in replicas if each["role"] == "leader"),
            "replicas": [{key: each[key] for key in ("address", "role", "active")} for each in replicas],
            "osts": osts,
            "removed": [index for index in sorted(set(seen) - listed) if self.was_removed(index)],
            "free": list(itertools.islice(unused, wanted_count)),
            "keys": self.query("key", "list"),
            "parameters": self.parameters(),
            "linked_buckets": self.linked_buckets() if levels["level"] >= bucket_agent.LEVEL_MIN else [],
            "level": levels["level"],
            "highest_level": levels["highest_level"],
        }


def next_index() -> int:
    """No run gives out an OST index below this one."""
    text = read_text(NEXT_INDEX_FILE).strip() or "0"
    if not re.fullmatch(r"[0-9]{1,5}", text):
        raise Failure(f"{NEXT_INDEX_FILE} is corrupt; remove it")
    return int(text)


def reserve_indexes(first: int, end: int) -> bool:
    """Returns whether no other run has any of them. A run needs that from a majority of the MDS hosts."""
    STATE_DIR.mkdir(mode=0o755, exist_ok=True)
    with (STATE_DIR / "lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        before = next_index()
        write_text(NEXT_INDEX_FILE, f"{max(before, end)}\n")
    return before <= first
