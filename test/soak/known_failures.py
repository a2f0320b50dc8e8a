"""Faults of trainfs that are not fixed yet, each with one symptom. A run counts them and goes on.

Delete an entry together with its fault. `tools/soak --strict` ignores the list.
"""

import re

from tree_view import Refused

from .base import Kind

REFUSED_COPY = re.compile(r"inode (\w+): cannot copy the data that it shares .*(?:not permitted|Permission denied)")


def is_short_write(call, wanted, found):
    is_write = call[0] in ("write", "pwrite", "write_file", "copy")
    # `write` returns its length together with the file position.
    return is_write and type(found) is type(wanted) and not isinstance(found, Refused) and found < wanted


class KnownFailure(Kind):
    spoils_tree = False  # whether the tree then differs from its model


class SnapshotBreaksWritesWithUserKey(KnownFailure):
    """A single-user key may not make the copy that the first change of a shared file needs."""

    spoils_tree = True

    @staticmethod
    def matches(tree, client, call, wanted, found):
        # A write that fails after its first part returns the length of that part.
        failed = found == Refused("EIO") or is_short_write(call, wanted, found)
        if not (tree.is_shared and client == "user-mount" and failed):
            return False
        log = tree.trace_path.with_name("user-mount.log").read_text()
        inodes = REFUSED_COPY.findall(log)
        return bool({int(inode, 16) for inode in inodes} & tree.inodes_in_use(client))
