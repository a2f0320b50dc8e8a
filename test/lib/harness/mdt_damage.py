"""What a bad disk can do to the files of a stopped MDT replica."""

import shutil
import subprocess

PAGE = 4096
FILES = "data.mdb", "data.mdb", "data.mdb", "log", "log", "checkpoint", "data.sums", "replicas"
FAULTS = "bit", "zeroed", "misplaced", "unwritten", "cut", "old file", "old image"


def copy_store(source, target):
    shutil.rmtree(target, ignore_errors=True)
    subprocess.run(["cp", "-a", "--sparse=always", source, target], check=True)


def used_pages(content):
    return [at for at in range(0, len(content), PAGE) if content[at : at + PAGE].strip(b"\0")]


def damage(store, image, random):
    """`store` is the directory `mdt`, and `image` an older copy of it. Returns what it has done."""
    fault, name = random.choice(FAULTS), random.choice(FILES)
    segments = [path for path in sorted(store.glob("log/[0-9][0-9][0-9][0-9]")) if any(path.read_bytes()[:8])]
    if name == "log" and segments:
        name = f"log/{random.choice(segments).name}"
    if fault == "old image" or name == "log":
        copy_store(image, store)
        return "old image"
    content = bytearray((store / name).read_bytes())
    old = (image / name).read_bytes() if (image / name).exists() else b""
    pages = used_pages(content)
    # The pages that have changed are the likeliest to be in use.
    at = random.choice([at for at in pages if content[at : at + PAGE] != old[at : at + PAGE]] or pages)
    if fault == "bit":
        content[at + random.randrange(len(content[at : at + PAGE].rstrip(b"\0")))] ^= 1 << random.randrange(8)
    elif fault == "cut":
        del content[at + random.randrange(len(content[at : at + PAGE])) :]
    elif fault == "old file":
        content = old
    else:
        source = {"zeroed": b"", "misplaced": content[random.choice(pages) :], "unwritten": old[at:]}[fault]
        content[at : at + PAGE] = source[:PAGE].ljust(PAGE, b"\0")
    (store / name).write_bytes(content)
    return f"{name}, page {at // PAGE}: {fault}"
