"""What the flags `i` and `a` of chattr(1) forbid, in two directories: each call must end the same way in both.

  flags.py REFERENCE DIRECTORY
"""
import errno
import fcntl
import os
import struct
import subprocess
import sys

FS_IOC_GETFLAGS, FS_IOC_SETFLAGS = 0x80086601, 0x40086602
FLAGS = {"i": 0x10, "a": 0x20}
NODUMP = 0x40
PUNCH, KEEP_SIZE = 2, 1


def attribute_namespace(reference):
    """A tmpfs has no user attributes before Linux 6.6. The flags forbid the same for trusted ones."""
    try:
        os.getxattr(reference, "user.x")
    except OSError as error:
        if error.errno == errno.EOPNOTSUPP:
            return "trusted."
    return "user."


NAMESPACE = attribute_namespace(sys.argv[1])


def change_flags(path, add=0, remove=0):
    fd = os.open(path, os.O_RDONLY)
    try:
        flags = struct.unpack("i", fcntl.ioctl(fd, FS_IOC_GETFLAGS, bytes(4)))[0]
        fcntl.ioctl(fd, FS_IOC_SETFLAGS, struct.pack("i", flags & ~remove | add))
    finally:
        os.close(fd)


def opened(path, flags):
    os.close(os.open(path, flags, 0o644))


def fallocate(fd, mode):
    import ctypes
    libc = ctypes.CDLL(None, use_errno=True)
    if libc.fallocate(fd, mode, ctypes.c_long(0), ctypes.c_long(8192)) != 0:
        raise OSError(ctypes.get_errno(), "fallocate")


# In a directory with the file `f` (8192 bytes, the attribute x, opened before as `writer` and `appender`), the files `g` and
# `inside/h`, and the directories `inside` and `inside/empty`. `f` has the flag.
OF_FILES = {
    "open to read": lambda d: opened("f", os.O_RDONLY),
    "open to write": lambda d: opened("f", os.O_WRONLY),
    "open to append": lambda d: opened("f", os.O_WRONLY | os.O_APPEND),
    "open to read and append": lambda d: opened("f", os.O_RDWR | os.O_APPEND),
    "open with O_TRUNC": lambda d: opened("f", os.O_WRONLY | os.O_APPEND | os.O_TRUNC),
    "open with O_CREAT": lambda d: opened("f", os.O_RDONLY | os.O_CREAT),
    "append": lambda d: append("f"),
    "write, opened before": lambda d: os.pwrite(d["writer"], b"w", 0),
    "append, opened before": lambda d: os.write(d["appender"], b"w"),
    "truncate": lambda d: os.truncate("f", 10),
    "truncate to more": lambda d: os.truncate("f", 10000),
    "truncate, opened before": lambda d: os.ftruncate(d["writer"], 10),
    "fallocate, opened before": lambda d: fallocate(d["writer"], 0),
    "fallocate to keep the size, opened before": lambda d: fallocate(d["writer"], KEEP_SIZE),
    "punch, opened before": lambda d: fallocate(d["writer"], PUNCH | KEEP_SIZE),
    "chmod": lambda d: os.chmod("f", 0o600),
    "chown": lambda d: os.chown("f", 3, -1),
    "set times": lambda d: os.utime("f", (1, 1)),
    "touch": lambda d: os.utime("f"),
    "set an attribute": lambda d: os.setxattr("f", NAMESPACE + "y", b"y"),
    "remove an attribute": lambda d: os.removexattr("f", NAMESPACE + "x"),
    "remove an attribute that is not there": lambda d: os.removexattr("f", NAMESPACE + "z"),
    "read an attribute": lambda d: os.getxattr("f", NAMESPACE + "x"),
    "unlink": lambda d: os.unlink("f"),
    "rename": lambda d: os.rename("f", "inside/f"),
    "rename over it": lambda d: os.rename("g", "f"),
    "link": lambda d: os.link("f", "linked"),
    "set another flag": lambda d: change_flags("f", NODUMP),
}

# The VFS lets these change an immutable file. ext4 refuses them itself, and a tmpfs does not.
ALLOWED_BY_TMPFS_ALONE = {"write, opened before", "append, opened before", "truncate, opened before", "set another flag"}


# `inside` has the flag.
OF_DIRECTORIES = {
    "list": lambda d: os.listdir("inside"),
    "make a file": lambda d: opened("inside/new", os.O_WRONLY | os.O_CREAT),
    "make a file that is there": lambda d: opened("inside/h", os.O_WRONLY | os.O_CREAT | os.O_EXCL),
    "make a file without a name": lambda d: opened("inside", os.O_WRONLY | os.O_TMPFILE),
    "mkdir": lambda d: os.mkdir("inside/new"),
    "symlink": lambda d: os.symlink("f", "inside/new"),
    "mkfifo": lambda d: os.mkfifo("inside/new"),
    "link": lambda d: os.link("g", "inside/new"),
    "unlink": lambda d: os.unlink("inside/h"),
    "unlink what is not there": lambda d: os.unlink("inside/nothing"),
    "rmdir": lambda d: os.rmdir("inside/empty"),
    "rename into it": lambda d: os.rename("g", "inside/g"),
    "rename out of it": lambda d: os.rename("inside/h", "h"),
    "rename within": lambda d: os.rename("inside/h", "inside/i"),
    "rename over one in it": lambda d: os.rename("g", "inside/h"),
    "write to a file in it": lambda d: append("inside/h"),
    "chmod of a file in it": lambda d: os.chmod("inside/h", 0o600),
    "chmod": lambda d: os.chmod("inside", 0o700),
    "touch": lambda d: os.utime("inside"),
    "rename": lambda d: os.rename("inside", "outside"),
    "rmdir of itself": lambda d: os.rmdir("inside"),
    "set an attribute": lambda d: os.setxattr("inside", NAMESPACE + "y", b"y"),
}


def append(path):
    with open(path, "ab") as file:
        file.write(b"appended")


def outcome(top, target, flag, call):
    os.chdir(top)
    os.makedirs("work/inside/empty")
    os.chdir("work")
    for name in ("f", "g", "inside/h"):
        with open(name, "wb") as file:
            file.write(b"x" * 8192)
    os.setxattr("f", NAMESPACE + "x", b"x")
    handles = {"writer": os.open("f", os.O_RDWR), "appender": os.open("f", os.O_WRONLY | os.O_APPEND)}
    change_flags(target, FLAGS[flag])
    try:
        call(handles)
        result = "done"
    except OSError as error:
        result = errno.errorcode[error.errno]
    for fd in handles.values():
        os.close(fd)
    for path, directories, files in os.walk(".", topdown=False):
        for name in directories + files:
            full = os.path.join(path, name)
            if os.path.isdir(full) and not os.path.islink(full) or os.path.isfile(full):
                change_flags(full, remove=sum(FLAGS.values()))
    os.chdir(top)
    remove("work")
    return result


def remove(path):
    for top, directories, files in os.walk(path, topdown=False):
        for name in files:
            os.unlink(os.path.join(top, name))
        for name in directories:
            full = os.path.join(top, name)
            os.unlink(full) if os.path.islink(full) else os.rmdir(full)
    os.rmdir(path)


def main():
    reference, directory = sys.argv[1:]
    is_tmpfs = subprocess.check_output(["stat", "-f", "-c", "%T", reference], text=True).strip() == "tmpfs"
    wrong = 0
    for target, calls in (("f", OF_FILES), ("inside", OF_DIRECTORIES)):
        for flag in FLAGS:
            for name, call in calls.items():
                expected = outcome(reference, target, flag, call)
                if is_tmpfs and flag == "i" and target == "f" and name in ALLOWED_BY_TMPFS_ALONE:
                    expected = "EPERM"
                got = outcome(directory, target, flag, call)
                if got != expected:
                    wrong += 1
                    kind = "file" if target == "f" else "directory"
                    print(f"+{flag} of a {kind}: {name}: {got}, on the reference {expected}")
    sys.exit(1 if wrong else 0)


main()
