"""Well-formed messages about the trash, as hexadecimal text. See protocol/trash.h and trash_messages.h."""

import struct

LIST, RESTORE, EMPTY = range(3)
ROOT_INODE = 1
# The version and number of a TrashOp, as command_record.cc writes them.
COMMAND_VERSION, TRASH_OP = 26, 79

# All entries of the anchor, but none of the directories that exist in it.
_REQUEST = struct.pack("<BIIQQQHBI", 1, 0, 0, 0, 0, (1 << 64) - 1, 1, 1, 0)
_ROOT_IDENTITY = bytes(12)
REQUEST = _REQUEST.hex()


def listing_of_root() -> str:
    request = struct.pack("<BBI", 1, LIST, len(_REQUEST)) + _REQUEST
    destination, key_and_flags = bytes(8), bytes(10)
    frame = struct.pack("<IQ23x", 0, ROOT_INODE)
    return (request + destination + _ROOT_IDENTITY + key_and_flags + frame).hex()


def empty_purge() -> str:
    header = struct.pack("<BBQHQ", COMMAND_VERSION, TRASH_OP, 0, 0xFFFF, 0) + _ROOT_IDENTITY
    time, operation, trashing = bytes(12), bytes(12), bytes(32)
    return (header + time + operation + trashing).hex()


PEER_PARAMS: dict[str, dict] = {
    "MdtPeer.walkTrash": {"part": listing_of_root()},
    "MdtPeer.seeKept": {"inode": ROOT_INODE},
    "MdtPeer.purgeTrash": {"command": empty_purge()},
    "MdtPeer.bypassesTrash": {"directory": ROOT_INODE},
}
