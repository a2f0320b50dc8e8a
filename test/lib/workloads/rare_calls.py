"""Calls that programs seldom make, and limits: what a local file system does with them.

  rare_calls.py DIRECTORY

Files are written up to 8 TiB here: how much further, is for the file systems below to say.
"""
import ctypes
import ctypes.util
import errno
import mmap
import os
import resource
import select
import signal
import socket
import stat
import struct
import sys

from raw import until

libc = ctypes.CDLL(None, use_errno=True)
LARGEST = (1 << 63) - 1
AT_FDCWD = -100


def refused(code, call, *args, **named):
    try:
        call(*args, **named)
    except OSError as error:
        assert error.errno == code, f"{call.__name__}{args}: {error}, expected {errno.errorcode[code]}"
    else:
        raise AssertionError(f"{call.__name__}{args} went through, expected {errno.errorcode[code]}")


def checked(result, what):
    if result < 0:
        raise OSError(ctypes.get_errno(), what)
    return result


def written(name, data=b""):
    with open(name, "wb") as file:
        file.write(data)


def copies_between_files():
    data = os.urandom(3_000_000)
    written("from", data)
    source, target = os.open("from", os.O_RDONLY), os.open("to", os.O_RDWR | os.O_CREAT)
    done = 0
    while done < len(data):
        done += os.copy_file_range(source, target, len(data) - done, done, done)
    assert os.pread(target, len(data) + 1, 0) == data
    os.ftruncate(target, 0)
    os.ftruncate(target, 8 << 20)  # holes are copied as zeros
    assert os.copy_file_range(target, os.open("zeros", os.O_RDWR | os.O_CREAT), 1 << 20, 4 << 20) > 0
    assert not any(open("zeros", "rb").read())
    refused(errno.EBADF, os.copy_file_range, target, source, 10)
    assert os.sendfile(os.open("sent", os.O_WRONLY | os.O_CREAT), source, 0, 100_000) == 100_000
    os.close(source), os.close(target)


def direct_io():
    fd = os.open("direct", os.O_RDWR | os.O_CREAT | os.O_DIRECT)
    with mmap.mmap(-1, 1 << 20) as memory:
        memory[:] = os.urandom(1 << 20)
        assert os.pwritev(fd, [memory], 4096) == 1 << 20
        with mmap.mmap(-1, 1 << 20) as back:
            assert os.preadv(fd, [back], 4096) == 1 << 20
            assert back[:] == memory[:]
    os.close(fd)


def synchronous_writes():
    for flag in (os.O_SYNC, os.O_DSYNC):
        fd = os.open("sync", os.O_WRONLY | os.O_CREAT | flag)
        assert os.write(fd, b"durable") == 7
        checked(libc.syncfs(fd), "syncfs")
        checked(libc.sync_file_range(fd, ctypes.c_long(0), ctypes.c_long(0), 7), "sync_file_range")
        os.close(fd)


def paths_only():
    written("path", b"by path")
    fd = os.open("path", os.O_PATH)
    refused(errno.EBADF, os.read, fd, 1)
    assert os.fstat(fd).st_size == 7
    assert open(f"/proc/self/fd/{fd}", "rb").read() == b"by path"
    os.close(fd)
    os.symlink("path", "pointer")
    fd = os.open("pointer", os.O_PATH | os.O_NOFOLLOW)
    assert os.readlink("", dir_fd=fd) == "path"
    os.close(fd)
    refused(errno.ELOOP, os.open, "pointer", os.O_RDONLY | os.O_NOFOLLOW)
    refused(errno.ENOTDIR, os.open, "path", os.O_RDONLY | os.O_DIRECTORY)


def large_files():
    fd, far = os.open("large", os.O_RDWR | os.O_CREAT), 1 << 43
    assert os.pwrite(fd, b"end", far) == 3
    assert os.pread(fd, 10, far - 1) == b"\0end"
    assert os.lseek(fd, 4096, os.SEEK_DATA) == far
    try:
        os.ftruncate(fd, LARGEST)
    except OSError as error:  # of file systems with a limit of their own
        assert error.errno == errno.EFBIG
    else:
        assert os.fstat(fd).st_size == LARGEST
        assert os.pread(fd, 1, LARGEST - 1) == b"\0"
    os.ftruncate(fd, 0)
    assert os.fstat(fd).st_blocks == 0
    os.close(fd)


def limit_of_a_process():
    before = resource.getrlimit(resource.RLIMIT_FSIZE)
    signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (100_000, before[1]))
    try:
        fd = os.open("limited", os.O_RDWR | os.O_CREAT)
        assert os.write(fd, b"x" * 150_000) == 100_000
        refused(errno.EFBIG, os.write, fd, b"x")
        refused(errno.EFBIG, os.ftruncate, fd, 100_001)
        refused(errno.EFBIG, os.posix_fallocate, fd, 0, 100_001)
        os.close(fd)
    finally:
        resource.setrlimit(resource.RLIMIT_FSIZE, before)


def long_paths():
    here, name, depth = os.getcwd(), "n" * 254, 0
    # A path of 4095 bytes, with names of 254 and a slash each.
    while (depth + 1) * 255 < 4095 - 10:
        os.mkdir(name)
        os.chdir(name)
        depth += 1
    os.chdir(here)
    deep = "/".join([name] * depth)
    last = "l" * (4095 - len(deep) - 1)
    written(f"{deep}/{last}", b"deep")
    assert len(f"{deep}/{last}") == 4095 and os.stat(f"{deep}/{last}").st_size == 4
    refused(errno.ENAMETOOLONG, os.stat, f"{deep}/{last}x")
    os.symlink("t" * 4095, "longest")
    assert os.readlink("longest") == "t" * 4095


def chains_of_symlinks():
    written("target")
    os.symlink("target", "chain1")
    for i in range(2, 42):
        os.symlink(f"chain{i - 1}", f"chain{i}")
    assert os.stat("chain40").st_size == 0
    refused(errno.ELOOP, os.stat, "chain41")


def special_files():
    os.mkfifo("fifo")
    reader = os.open("fifo", os.O_RDONLY | os.O_NONBLOCK)
    writer = os.open("fifo", os.O_WRONLY)
    os.write(writer, b"through")
    assert os.read(reader, 10) == b"through"
    os.close(reader), os.close(writer)
    server = socket.socket(socket.AF_UNIX)
    server.bind("socket")
    server.listen()
    socket.socket(socket.AF_UNIX).connect("socket")
    assert stat.S_ISSOCK(os.stat("socket").st_mode)
    refused(errno.ENXIO, os.open, "socket", os.O_RDONLY)
    os.mknod("zero", stat.S_IFCHR | 0o666, os.makedev(1, 5))
    os.mknod("block", stat.S_IFBLK | 0o600, os.makedev(259, 70000))
    assert os.stat("block").st_rdev == os.makedev(259, 70000)
    assert open("zero", "rb", buffering=0).read(3) == bytes(3)


def positions_in_directories():
    os.mkdir("listed")
    names = {f"entry{i}" for i in range(2000)}
    for name in names:
        written(f"listed/{name}")
    libc.opendir.restype = libc.readdir.restype = ctypes.c_void_p
    libc.telldir.restype = ctypes.c_long
    directory = ctypes.c_void_p(libc.opendir(b"listed"))

    def following():
        entry = libc.readdir(directory)
        return None if entry is None else ctypes.string_at(entry + 19).decode()

    after = []  # (position, the name that follows it)
    while True:
        position = libc.telldir(directory)
        if (name := following()) is None:
            break
        after.append((position, name))
    assert {name for _, name in after} - {".", ".."} == names
    for position, name in after[::-97] + after[::89]:
        libc.seekdir(directory, ctypes.c_long(position))
        assert following() == name
    libc.rewinddir(directory)
    assert following() == after[0][1]
    libc.closedir(directory)


def handles():
    """name_to_handle_at(2), as NFS servers use it."""
    written("handled", b"by handle")
    handle = ctypes.create_string_buffer(struct.pack("Ii", 128, 0) + bytes(128))
    mount = ctypes.c_int()
    checked(libc.name_to_handle_at(AT_FDCWD, b"handled", handle, ctypes.byref(mount), 0), "name_to_handle_at")
    os.rename("handled", "elsewhere")
    top = os.open(".", os.O_RDONLY)
    fd = checked(libc.open_by_handle_at(top, handle, os.O_RDONLY), "open_by_handle_at")
    assert os.read(fd, 20) == b"by handle"
    os.close(fd)
    os.unlink("elsewhere")

    def is_stale():
        """The client can still have the file open: the kernel sends the release after close(2) has returned, and the
        client keeps what a thread looks up after an ESTALE open for some seconds."""
        orphan = libc.open_by_handle_at(top, handle, os.O_RDONLY)
        if orphan < 0:
            assert ctypes.get_errno() == errno.ESTALE, os.strerror(ctypes.get_errno())
            return True
        found = os.fstat(orphan).st_nlink, os.read(orphan, 20)
        os.close(orphan)
        assert found == (0, b"by handle"), found
        return False

    until(is_stale, 60, "the handle of a removed file is stale")
    os.close(top)


def local_notifications():
    os.mkdir("watched")
    fd = checked(libc.inotify_init1(os.O_NONBLOCK), "inotify_init1")
    checked(libc.inotify_add_watch(fd, b"watched", 0x100 | 0x2 | 0x200), "inotify_add_watch")  # create, modify, delete
    written("watched/file", b"data")
    os.unlink("watched/file")
    events = []
    while select.select([fd], [], [], 0)[0]:
        data = os.read(fd, 4096)
        while data:
            _, mask, _, length = struct.unpack_from("iIII", data)
            events.append(mask)
            data = data[16 + length:]
    assert events == [0x100, 0x2, 0x200], events
    os.close(fd)


def allocation():
    fd = os.open("allocated", os.O_RDWR | os.O_CREAT)
    os.posix_fallocate(fd, 0, 100_000)
    assert os.fstat(fd).st_size == 100_000 and not any(os.pread(fd, 100_000, 0))
    keep_size = 1
    checked(libc.fallocate(fd, keep_size, ctypes.c_long(0), ctypes.c_long(1 << 20)), "fallocate")
    assert os.fstat(fd).st_size == 100_000
    refused(errno.EINVAL, os.posix_fallocate, fd, 0, 0)
    os.close(fd)
    refused(errno.EBADF, os.posix_fallocate, os.open("allocated", os.O_RDONLY), 0, 10)


def time_of_birth():
    """statx(2) with STATX_BTIME."""
    written("born")
    buffer = ctypes.create_string_buffer(256)
    checked(libc.statx(AT_FDCWD, b"born", 0, 0xfff, buffer), "statx")
    mask, = struct.unpack_from("I", buffer, 0)
    born, = struct.unpack_from("q", buffer, 0x50)
    if not mask & 0x800 and tuple(map(int, os.uname().release.split(".")[:2])) < (6, 6):
        return  # FUSE has no statx there.
    assert mask & 0x800 and abs(born - os.stat("born").st_ctime) < 2, (mask, born)
    os.utime("born", (1, 1))
    checked(libc.statx(AT_FDCWD, b"born", 0, 0xfff, buffer), "statx")
    assert struct.unpack_from("q", buffer, 0x50)[0] == born and struct.unpack_from("q", buffer, 0x70)[0] == 1


def many_links():
    written("linked")
    os.mkdir("links")
    for i in range(1000):
        os.link("linked", f"links/{i}")
    assert os.stat("linked").st_nlink == 1001


def main():
    os.chdir(sys.argv[1])
    os.umask(0o022)
    failed = 0
    for name, check in list(globals().items()):
        if not callable(check) or getattr(check, "__module__", None) != "__main__" or check.__code__.co_argcount:
            continue
        if name == "main":
            continue
        os.mkdir(name)
        os.chdir(name)
        try:
            check()
        except (OSError, AssertionError) as error:
            failed += 1
            line = sys.exc_info()[2]
            while line.tb_next and line.tb_next.tb_frame.f_code.co_filename == __file__:
                line = line.tb_next
            print(f"{name}: line {line.tb_lineno}: {type(error).__name__} {error}")
        os.chdir(sys.argv[1])
    assert os.listdir("."), "no check was found"
    sys.exit(1 if failed else 0)


main()
