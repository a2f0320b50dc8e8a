"""What a bad disk can do to the files of a stopped MDT replica or OST.

A store is the directory `mdt` of a replica, or the whole directory of an OST. An image is an older copy of it.

disk_damage.py copy STORE IMAGE
disk_damage.py choose mdt|ost SEED ROUND              prints FILE FAULT; consecutive rounds cover all pairs
disk_damage.py damage STORE IMAGE FILE FAULT SEED     prints what it has done
"""

import itertools
import shutil
import struct
import subprocess
import sys
import tomllib
from pathlib import Path
from random import Random

PAGE = 4096
# A repeated name is chosen more often. A directory stands for one of its files.
MDT_FILES = "data.mdb", "data.mdb", "data.mdb", "log", "log", "checkpoint", "data.sums", "replicas"
INDEX_FILES = (*["index/data.mdb"] * 3, *(f"index/{n}" for n in ("data.sums", "marks", "chains", "scrub", "starts")))
OST_FILES = (*INDEX_FILES, "objects", "objects")
FILE_FAULTS = "bit", "zeroed", "misplaced", "unwritten", "cut", "old-file"
FAULTS = (*FILE_FAULTS, "old-image")


def copy_store(source, target):
    """The target may be a mount point."""
    shutil.rmtree(target, ignore_errors=True)
    subprocess.run(["cp", "-aT", "--sparse=always", source, target], check=True)


def remove_runtime_file(target):
    """As a reboot does. An OSS that was killed then knows that its page cache is gone."""
    uuid = tomllib.loads((target / "trainfs-target.toml").read_text())["uuid"]
    Path("/run/trainfs", uuid).unlink(missing_ok=True)


def choose(files, seed, number):
    pairs = list(itertools.product(files, FAULTS))
    Random(f"{seed} {number // len(pairs)}").shuffle(pairs)
    return pairs[number % len(pairs)]


def damage(store, image, name, fault, random):
    """Returns what it has done. A missing or blank file passes the fault on to data.mdb."""
    is_ost = (store / "index").exists()
    if fault == "old-image":
        copy_store(image, store)
        done = fault
    else:
        database = store / ("index/data.mdb" if is_ost else "data.mdb")
        path = random.choice(_candidates(store, image, name, fault) or [database])
        name = path.relative_to(store)
        done = f"{name}, {_damage_file(path, _read(image / name), fault, random)}"
    if is_ost:  # A server sees what its disk has stored only after it has lost the page cache.
        remove_runtime_file(store)
    subprocess.run(["sync", "--file-system", store], check=True)  # A later power cut must not add to the damage.
    return done


def _read(path):
    return path.read_bytes() if path.exists() else b""


def _candidates(store, image, name, fault):
    if name == "log":
        return [path for path in sorted(store.glob("log/[0-9][0-9][0-9][0-9]")) if any(_read(path)[:8])]
    paths = [path for path in sorted(store.glob("objects/*/*/*" if name == "objects" else name)) if any(_read(path))]
    if fault in ("unwritten", "old-file"):
        return [path for path in paths if _read(path) != _read(image / path.relative_to(store))] or paths
    return paths


def _offsets_in_use(index):
    """Of the meta, branch and leaf pages of an LMDB file. Most other pages of a small index are free."""
    metas = [struct.unpack_from("<80xQ40xQ8xQ", index, at) for at in (0, PAGE)]
    *roots, _ = max(metas, key=lambda meta: meta[-1])
    offsets = [0, PAGE] + [root * PAGE for root in roots if root * PAGE < len(index)]
    for at in offsets:
        flags, end = struct.unpack_from("<10xHH", index, at)
        for (node,) in struct.iter_unpack("<H", index[at + 16 : at + end] if flags == 1 else b""):
            offsets.append(int.from_bytes(index[at + node : at + node + 6], "little") * PAGE)
    return offsets


def _damage_file(path, old, fault, random):
    """Flips a bit if the fault would change nothing."""
    intact = path.read_bytes()
    pages = {at: page for at in range(0, len(intact), PAGE) if (page := intact[at : at + PAGE]).strip(b"\0")}
    if path.match("index/data.mdb"):
        pages = {at: pages[at] for at in _offsets_in_use(intact) if at in pages}
    # The pages that have changed are the likeliest to be in use.
    at = random.choice([at for at, page in pages.items() if page != old[at : at + PAGE]] or list(pages))
    content, length = bytearray(intact), len(pages[at])
    if fault == "bit":
        content[at + random.randrange(len(pages[at].rstrip(b"\0")))] ^= 1 << random.randrange(8)
    elif fault == "cut":
        del content[at + random.randrange(length) :]
    elif fault == "old-file":
        content = old
    else:
        others = [page for page in pages.values() if page != pages[at]] or [random.randbytes(PAGE)]
        source = {"zeroed": b"", "misplaced": random.choice(others), "unwritten": old[at:]}[fault]
        content[at : at + length] = source[:length].ljust(length, b"\0")
    if content == intact:
        return _damage_file(path, old, "bit", random)
    path.write_bytes(content)
    return f"page {at // PAGE}: {fault}"


if __name__ == "__main__":
    match sys.argv[1:]:
        case "copy", store, image:
            copy_store(store, image)
        case "choose", ("mdt" | "ost") as kind, seed, number:
            print(*choose(MDT_FILES if kind == "mdt" else OST_FILES, seed, int(number) - 1))
        case "damage", store, image, name, fault, seed:
            print(damage(Path(store), Path(image), name, fault, Random(seed)))
        case _:
            sys.exit(__doc__)
