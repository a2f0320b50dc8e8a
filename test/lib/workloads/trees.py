"""Trees for the tests of snapshots and backups.

python3 -m trees fill DIRECTORY FILES BYTES   writes that many files with so many bytes in all
python3 -m trees describe DIRECTORY           prints all that a clone or a backup must keep
python3 -m trees count DIRECTORY              writes rising numbers to the files a and b, with pauses
"""

import hashlib
import os
import re
import stat
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path


def fill(top, files, total):
    def write(number):
        path = Path(top, f"{number % 100}", f"{number}")
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(os.urandom(int(total) // int(files)))

    with ThreadPoolExecutor(8) as pool:
        list(pool.map(write, range(int(files))))


def shape_of(path):
    try:
        text = os.getxattr(path, "trainfs.layout").decode()
    except OSError:
        return None
    return re.findall(r"(?:end|pattern|stripe_size|stripe_count)=\S+", text)


def describe(top):
    first_names = {}

    def visit(path):
        status = os.lstat(path)
        words = [oct(status.st_mode), status.st_uid, status.st_gid, status.st_size, status.st_rdev, status.st_mtime_ns]
        words.append(first_names.setdefault(status.st_ino, path))
        if stat.S_ISLNK(status.st_mode):
            words.append(os.readlink(path))
        else:
            words.append(shape_of(path))
        if stat.S_ISREG(status.st_mode):
            with open(path, "rb") as file:
                words.append(hashlib.file_digest(file, "md5").hexdigest())
                words.append(status.st_size != 0 and os.lseek(file.fileno(), 0, os.SEEK_HOLE) < status.st_size)
        for name in sorted(os.listxattr(path, follow_symlinks=False)):
            words.append((name, os.getxattr(path, name, follow_symlinks=False)))
        print(ascii(path), ascii(words))
        for name in sorted(os.listdir(path)) if stat.S_ISDIR(status.st_mode) else []:
            visit(f"{path}/{name}")

    os.chdir(top)
    visit(".")


def count(top):
    """At every instant, a equals b or is one ahead. The files stay open."""
    files = [os.open(f"{top}/{name}", os.O_WRONLY | os.O_CREAT) for name in "ab"]
    for number in range(10**9):
        for file in files:
            os.pwrite(file, b"%09d" % number, 0)
        if number % 20 == 0:
            time.sleep(float(os.environ.get("PAUSE", "0")))


if __name__ == "__main__":
    {"fill": fill, "describe": describe, "count": count}[sys.argv[1]](*sys.argv[2:])
