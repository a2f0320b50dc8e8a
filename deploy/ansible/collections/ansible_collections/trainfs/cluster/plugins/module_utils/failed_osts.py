"""Finds the failed OSTs on which no data depends. A large cluster always has some, and they stop no playbook."""

from __future__ import annotations

import errno
import re

from .cluster import Cluster
from .disks import target_name
from .system import Failure, Json

FAILED_FINDINGS = ("ost_down", "disk_failed")
SCAN_SECONDS = 7 * 86400
PROBLEMS_SHOWN_MAX = 20


def label(cluster: Cluster, index: int) -> str:
    return f"{cluster.fsname}-{target_name('ost', index)}"


def failed_index(finding: Json) -> int | None:
    """The OST, if the finding of `tfs health` says that one has failed."""
    match = re.fullmatch(r".*-OST([0-9a-f]{4})", finding["target"])
    return int(match[1], 16) if match and finding["kind"] in FAILED_FINDINGS else None


class FailedOsts:
    """Counts what is left on each OST only once, because that reads all inodes. A failed OST gets no new data."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        self.left: dict[int, Json] = {}
        self.empty: list[int] = []

    def obstacles(self, indexes: list[int]) -> list[str]:
        """Sets `empty` to those of the OSTs that nothing refers to, and says what to do about the others."""
        # The MDS takes an OST out of a chain by itself, shortly after the rebuild.
        if unknown := [str(index) for index in indexes if index not in self.left or self.left[index]["chains"]]:
            counted = self.cluster.run("ost", "drain", "--status", "--json", *unknown, seconds=SCAN_SECONDS).json()
            self.left.update({each["index"]: each for each in counted})
        used = [index for index in indexes if any(self.left[index][key] for key in ("files", "chains", "pending"))]
        self.empty = [index for index in indexes if index not in used]
        return [self.advice(index) for index in used]

    def advice(self, index: int) -> str:
        left, source = self.left[index], self.cluster.source
        return (
            f"{label(self.cluster, index)} has failed, and still has {left['files']} files with one copy, "
            f"{left['chains']} chains, and {left['pending']} files that are being deleted, moved or created. Bring it "
            f"back, or if its disk can still be read, save the files with 'tfs ost drain {index} {source}'. If the "
            f"disk is gone, run 'tfs ost lost {index} {source}'; see docs/operators/recover-ost.md"
        )

    def check_consistency(self) -> None:
        """Runs tfs fsck, which counts each OST that it cannot examine as a problem."""
        outcome = self.cluster.attempt("fsck", "--json", seconds=SCAN_SECONDS)
        if outcome.status == 0:
            return
        if outcome.status != errno.EUCLEAN or "tfs fsck: " in outcome.errors:
            raise Failure(outcome.reason)
        expected = tuple(f"{label(self.cluster, index)} could not be checked: " for index in self.empty)
        found = [text for each in outcome.json() for text in (*each["problems"], each["reason"]) if text]
        if problems := [text for text in found if not text.startswith(expected)]:
            shown = "".join(f"\n  * {text}" for text in problems[:PROBLEMS_SHOWN_MAX])
            raise Failure(f"'tfs fsck {self.cluster.source}' has found {len(problems)} problems:{shown}")
