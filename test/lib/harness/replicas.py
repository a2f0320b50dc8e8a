"""Compares the object files of a minicluster's OSTs with each other, and corrupts them.

replicas.py compare CLUSTER COPIES [--without OST]...   fails unless each object has COPIES equal files
replicas.py flip FILE OFFSET                            flips one bit
replicas.py corrupt-record FILE FAULT                   corrupts the object's record in the index of a stopped OST
"""

import argparse
import hashlib
import re
import sys
from collections import defaultdict
from pathlib import Path

PROBLEMS_SHOWN_MAX = 10


def describe(path):
    try:
        with path.open("rb") as file:
            return f"{hashlib.file_digest(file, 'sha1').hexdigest()[:12]} ({file.tell()} bytes)"
    except FileNotFoundError:
        return "just removed"


def differences(cluster, copies, without=()):
    """Returns a line for each object that does not have exactly `copies` equal files. None allows any number."""
    objects = defaultdict(dict)
    for path in Path(cluster).glob("ost*/objects/*/*/*"):
        if (ost := path.parents[3].name) not in without:
            objects[path.name][ost] = describe(path)
    if not objects:
        return [f"{cluster} has no objects to compare"]
    return [
        f"object {name}: " + ", ".join(f"{ost} {content}" for ost, content in sorted(replicas.items()))
        for name, replicas in sorted(objects.items())
        if copies not in (None, len(replicas)) or len(set(replicas.values())) != 1
    ]


def compare(args):
    if problems := differences(args.cluster, args.copies, args.without):
        sys.exit("\n".join(problems[:PROBLEMS_SHOWN_MAX]))


def flip(args):
    with open(args.file, "r+b") as file:
        file.seek(args.offset)
        byte = file.read(1)[0]
        file.seek(args.offset)
        file.write(bytes([byte ^ 1]))


def corrupt_record(args):
    """See docs/formats/ost.md. Only one match is in a live page of LMDB; the others are in freed ones."""
    size = args.file.stat().st_size
    index = args.file.parents[3] / "index/data.mdb"
    # A node of LMDB has the length of the key, the key and the value.
    start = b"\x10\0" + bytes.fromhex(args.file.name) + b"\1" + bytes(7)
    with index.open("r+b") as file:
        records = list(re.finditer(re.escape(start) + b".{16}(.{16})", file.read(), re.S))
        if not records:
            sys.exit(f"{index} has no clean record of {args.file.name}")
        for record in records:
            offset, data = {
                "missing": (0, b"\x0f"),
                "smaller": (len(start) + 8, (size // 3).to_bytes(8, "little")),
                "larger": (len(start) + 8, (size | 1 << 30).to_bytes(8, "little")),
                "checksum": (len(start) + 24, bytes([record[1][8] ^ 1])),
            }[args.fault]
            file.seek(record.start() + offset)
            file.write(data)


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    verbs = parser.add_subparsers(required=True)
    verb = verbs.add_parser("compare")
    verb.add_argument("cluster")
    verb.add_argument("copies", type=int)
    verb.add_argument("--without", action="append", default=[])
    verb.set_defaults(run=compare)
    verb = verbs.add_parser("flip")
    verb.add_argument("file")
    verb.add_argument("offset", type=int)
    verb.set_defaults(run=flip)
    verb = verbs.add_parser("corrupt-record")
    verb.add_argument("file", type=Path)
    verb.add_argument("fault", choices=["missing", "smaller", "larger", "checksum"])
    verb.set_defaults(run=corrupt_record)
    args = parser.parse_args()
    args.run(args)


if __name__ == "__main__":
    main()
