"""Describes a tree, for comparison with its model. `python3 -m soak.manifest DIRECTORY` prints that as JSON."""

import json
import os
import stat
import sys
import zlib

from .base import Failure, execute

BLOCK_BYTES = 64 << 10
DIFFERENCES_SHOWN = 8


def plain_blocks(file):
    return iter(lambda: file.read(BLOCK_BYTES), b"")


def describe(top, blocks=plain_blocks):
    """Returns the properties of each path below `top`."""
    entries, first_names = {}, {}

    def visit(directory):
        for name in sorted(os.listdir(f"{top}/{directory}")):
            name = os.path.join(directory, name)
            path = f"{top}/{name}"
            status = os.lstat(path)
            entry = entries[name] = {"mode": oct(status.st_mode), "owner": f"{status.st_uid}:{status.st_gid}"}
            if stat.S_ISLNK(status.st_mode):
                entry["target"] = os.readlink(path)
            elif stat.S_ISDIR(status.st_mode):
                visit(name)
            else:
                entry |= {"size": status.st_size, "first link": first_names.setdefault(status.st_ino, name)}
                entry |= {key: os.getxattr(path, key).hex() for key in os.listxattr(path)}
                with open(path, "rb") as file:
                    for number, block in enumerate(blocks(file)):
                        entry[f"the checksum at offset {number * BLOCK_BYTES}"] = zlib.crc32(block)

    visit("")
    return entries


def compare(top, found, wanted):
    problems = [f"{name} is {'missing' if name in wanted else 'unexpected'}" for name in found.keys() ^ wanted.keys()]
    problems += [
        f"{name}: {key} is {found[name].get(key)}, should be {entry.get(key)}"
        for name, entry in wanted.items()
        if name in found
        for key in entry | found[name]
        if found[name].get(key) != entry.get(key)
    ]
    if problems:
        raise Failure("\n  ".join([f"{top} differs from its model:", *problems[:DIFFERENCES_SHOWN]]))


def check(top, wanted):
    """Reads `top` in another process; worker.py says why."""
    compare(top, json.loads(execute(sys.executable, "-BS", "-m", __name__, top)), wanted)


if __name__ == "__main__":
    json.dump(describe(sys.argv[1]), sys.stdout)
