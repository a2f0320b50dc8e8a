"""Which times of which inodes a call changes: the same calls in two directories.

  times.py REFERENCE DIRECTORY
"""
import os
import sys
import time

TIMES = ("st_atime_ns", "st_mtime_ns", "st_ctime_ns")
PAUSE = 0.012  # more than what a kernel counts time in


def write(path, data, flags=os.O_WRONLY):
    fd = os.open(path, flags)
    os.write(fd, data)
    os.close(fd)


def read(path, flags=os.O_RDONLY):
    fd = os.open(path, flags)
    os.read(fd, 100)
    os.close(fd)


def made(path):
    os.close(os.open(path, os.O_CREAT | os.O_WRONLY))


# In a directory with the file `f`, its other name `f2`, the symlink `s` to it, and the directories `d` (with `d/x`) and `e`.
CALLS = {
    "stat": lambda: os.stat("f"),
    "open and close": lambda: os.close(os.open("f", os.O_RDWR)),
    "read": lambda: read("f"),
    "read again": lambda: (read("f"), time.sleep(PAUSE), read("f")),
    "read with O_NOATIME": lambda: read("f", os.O_RDONLY | os.O_NOATIME),
    "read through a symlink": lambda: read("s"),
    "readlink": lambda: os.readlink("s"),
    "list": lambda: os.listdir("d"),
    "write": lambda: write("f", b"x"),
    "append": lambda: write("f", b"x", os.O_WRONLY | os.O_APPEND),
    "write nothing": lambda: write("f", b""),
    "write, then read": lambda: (write("f", b"x"), time.sleep(PAUSE), read("f")),
    "truncate": lambda: os.truncate("f", 1),
    "truncate to what it has": lambda: os.truncate("f", os.stat("f").st_size),
    "open with O_TRUNC": lambda: os.close(os.open("f", os.O_WRONLY | os.O_TRUNC)),
    "chmod": lambda: os.chmod("f", 0o600),
    "chown": lambda: os.chown("f", 3, 3),
    "set an attribute": lambda: os.setxattr("f", "trusted.x", b"x"),  # A tmpfs has user attributes from Linux 6.6 on.
    "link": lambda: os.link("f", "d/f"),
    "unlink one of two names": lambda: os.unlink("f2"),
    "rename": lambda: os.rename("f", "d/f"),
    "rename a directory": lambda: os.rename("e", "d/e"),
    "rename over a file": lambda: os.rename("d/x", "f"),
    "make a file": lambda: made("d/new"),
    "open with O_CREAT what is there": lambda: made("d/x"),
    "mkdir": lambda: os.mkdir("d/new"),
    "rmdir": lambda: os.rmdir("d/empty"),
    "symlink": lambda: os.symlink("f", "d/new"),
    "mkfifo": lambda: os.mkfifo("d/new"),
    "touch": lambda: os.utime("f"),
    "utime": lambda: os.utime("f", (1, 1)),
    "fsync": lambda: fsync("f"),
}
WATCHED = ("f", "f2", "s", "d", "d/x", "e", ".")


def fsync(path):
    fd = os.open(path, os.O_RDWR)
    os.fsync(fd)
    os.close(fd)


def outcome(top, call):
    """(name, time) of all that the call changed, by inodes that are there before."""
    os.chdir(top)
    os.makedirs("work/d/empty")
    os.chdir("work")
    os.mkdir("e")
    for name in ("f", "d/x"):
        write(name, b"some data", os.O_WRONLY | os.O_CREAT)
    os.link("f", "f2")
    os.symlink("f", "s")
    # By descriptor: names may be others afterwards.
    handles = {name: os.open(name, os.O_PATH | os.O_NOFOLLOW) for name in WATCHED}
    before = {name: os.fstat(fd) for name, fd in handles.items()}
    time.sleep(PAUSE)
    call()
    after = {name: os.fstat(fd) for name, fd in handles.items()}
    changed = {f"{name} {which[3:8]}" for name in WATCHED for which in TIMES
               if getattr(after[name], which) != getattr(before[name], which)}
    for fd in handles.values():
        os.close(fd)
    os.chdir(top)
    for path, directories, files in os.walk("work", topdown=False):
        for name in directories + files:
            full = os.path.join(path, name)
            os.rmdir(full) if os.path.isdir(full) and not os.path.islink(full) else os.unlink(full)
    os.rmdir("work")
    return changed


def main():
    reference, directory = sys.argv[1:]
    wrong = 0
    for name, call in CALLS.items():
        expected, got = outcome(reference, call), outcome(directory, call)
        if got != expected:
            wrong += 1
            print(f"{name}: changes {sorted(got)}, on the reference {sorted(expected)}")
    sys.exit(1 if wrong else 0)


main()
