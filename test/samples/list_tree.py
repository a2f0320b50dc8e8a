"""list_tree.py DIRECTORY: prints everything that a user can see of each file below it, one line per name.

The stored samples contain this output, so its format must not change.
"""

import hashlib
import os
import stat
import sys


def describe(path):
    status = os.lstat(path)
    words = [status.st_ino, oct(status.st_mode), status.st_nlink, status.st_uid, status.st_gid]
    words += [status.st_size, status.st_rdev, status.st_mtime_ns]
    if stat.S_ISLNK(status.st_mode):
        words.append(os.readlink(path))
    if stat.S_ISREG(status.st_mode):
        with open(path, "rb") as file:
            words.append(hashlib.sha256(file.read()).hexdigest())
    for name in sorted(os.listxattr(path, follow_symlinks=False)):
        words.append(f"{name}={os.getxattr(path, name, follow_symlinks=False).hex()}")
    return words


def visit(path):
    print(ascii(path), *describe(path))
    if stat.S_ISDIR(os.lstat(path).st_mode):
        for name in sorted(os.listdir(path)):
            visit(f"{path}/{name}")


os.chdir(sys.argv[1])
visit(".")
