"""The programs under test, and the namespaces that keep a run apart from the rest of the machine."""

import ctypes
import functools
import os
import re
import shutil
import signal
from pathlib import Path

from . import ROOT
from .base import Failure, execute

CLONE_NEWNS, CLONE_NEWNET = 0x20000, 0x40000000
MNT_DETACH, PR_SET_PDEATHSIG = 2, 1
SYS_PROCESS_MADVISE, MADV_PAGEOUT = 440, 21
RESTIC_CACHE = "/var/cache/trainfs/restic/bin"  # tools/deps fills it
SANITIZER_OPTIONS = {
    # The clock library is preloaded, and kj needs its exception callback on the real stack.
    "ASAN_OPTIONS": "abort_on_error=1:verify_asan_link_order=0:detect_stack_use_after_return=0",
    "UBSAN_OPTIONS": "halt_on_error=1:print_stacktrace=1",
    "TSAN_OPTIONS": f"halt_on_error=1:suppressions={ROOT}/test/tsan-suppressions.txt",
    "LSAN_OPTIONS": f"suppressions={ROOT}/test/lsan-suppressions.txt",
}
libc = ctypes.CDLL(None, use_errno=True)


def use_build(build):
    """Sets the environment. Programs that `build` lacks come from the checkout's own build."""
    os.environ["TRAINFS_BUILD"] = str(build)
    programs = "tools/tfs", "tools", "src/mds", "src/fuse_client", "src/bucket_agent"
    folders = [f"{top}/{folder}" for top in _builds() for folder in programs]
    os.environ["PATH"] = os.pathsep.join([*folders, RESTIC_CACHE, os.environ["PATH"], "/usr/sbin"])
    for name, options in SANITIZER_OPTIONS.items():
        os.environ[name] = f"{options}:{os.environ.get(name, '')}"


def _builds():
    return Path(os.environ["TRAINFS_BUILD"]), (ROOT / "build").resolve()


@functools.cache
def plain_library(name):
    """A library that was built without sanitizers, so that any process can load it."""
    if not any((top / name).exists() for top in _builds()):  # tools/build leaves out what only tests need.
        execute("env", f"TARGETS={name}", ROOT / "tools/build", seconds=3600)
    for path in (top / name for top in _builds()):
        if path.exists() and not re.search(rb"__[at]san_init", path.read_bytes()):
            return path
    raise Failure(f"{name} is not built; run: ninja -C build {name}")


def has_restic():
    return bool(shutil.which("restic")) and [*map(int, re.findall(r"\d+", execute("restic", "version")))] >= [0, 17]


def kernel_tls_sockets():
    """How many sockets of this network namespace have received through kernel TLS."""
    path = Path("/proc/net/tls_stat")
    return int(re.search(r"TlsRxSw\s+(\d+)", path.read_text())[1]) if path.exists() else 0


def end_with_parent(by=signal.SIGKILL):
    libc.prctl(PR_SET_PDEATHSIG, int(by))


def fork_and_wait(execs: bool) -> None:
    """The child closes its copies of all descriptors, at its exec or at its exit."""
    if (child := os.fork()) == 0:
        try:
            if execs:
                os.execv("/bin/true", ["true"])
        finally:
            os._exit(int(execs))
    if status := os.waitpid(child, 0)[1]:
        raise Failure(f"a child has ended with the wait status {status}")


def isolate(directory):
    """Gives this process its own mounts, network and /run. They vanish with its last descendant."""
    if libc.unshare(CLONE_NEWNS | CLONE_NEWNET):
        raise Failure(f"cannot create namespaces: {os.strerror(ctypes.get_errno())}")
    execute("mount", "--make-rprivate", "/")
    # A copy of another test's mount would keep its client or its loop device in use.
    for line in reversed(Path("/proc/self/mounts").read_text().splitlines()):
        device, point, kind = line.split()[:3]
        needed = any(path.is_relative_to(point) for path in (directory, ROOT, *_builds()))
        if (kind == "fuse.trainfs" or device.startswith("/dev/loop")) and not needed:
            libc.umount2(os.fsencode(point), MNT_DETACH)
    # The S3 servers of all tests choose their sockets in /tmp by locks in this directory.
    Path("/run/lock").mkdir(exist_ok=True)
    locks = os.open("/run/lock", os.O_PATH)
    mount_tmpfs(Path("/run"))
    Path("/run/lock").mkdir()
    execute("mount", "--no-mtab", "--no-canonicalize", "--bind", f"/proc/{os.getpid()}/fd/{locks}", "/run/lock")
    os.close(locks)
    execute("ip", "link", "set", "lo", "up")


def mount_tmpfs(path):
    path.mkdir(exist_ok=True)
    execute("mount", "--no-mtab", "-t", "tmpfs", "-o", "mode=755", "tmpfs", path)


def publish_program(name, directory):
    """Shows a program in `directory`, for users who cannot enter the build."""
    directory.mkdir()
    directory.chmod(0o755)
    (directory / name).touch()
    execute("mount", "--no-mtab", "--bind", shutil.which(name), directory / name)


def install_unmount_helper(directory: Path) -> None:
    """Lets umount(8) find it, in this mount namespace only."""
    helpers = [path for top in _builds() if (path := top / "tools/umount.fuse.trainfs").exists()]
    if not helpers:
        raise Failure("tools/umount.fuse.trainfs is not built; run tools/build")
    directory.mkdir()
    (directory / helpers[0].name).symlink_to(helpers[0])
    execute("mount", "--no-mtab", "-t", "overlay", "-o", f"lowerdir={directory}:/sbin", "helpers", "/sbin")


def reclaim_memory(pid, directory, anonymous=True):
    """Reclaims a process's anonymous pages and those of files below `directory`. Returns whether the kernel did."""
    process, done = os.pidfd_open(pid), False
    try:
        for line in Path(f"/proc/{pid}/maps").read_text().splitlines():
            addresses, access, _, _, inode = line.split()[:5]
            if access.startswith("r") and ((anonymous and inode == "0") or str(directory) in line):
                begin, end = (int(word, 16) for word in addresses.split("-"))
                extent = (ctypes.c_size_t * 2)(begin, end - begin)
                done |= libc.syscall(SYS_PROCESS_MADVISE, process, extent, ctypes.c_size_t(1), MADV_PAGEOUT, 0) > 0
    finally:
        os.close(process)
    return done


def evict_file(pid, path):
    """Drops the clean pages of a file that the process has mapped. Returns whether the kernel accepted the advice."""
    done = reclaim_memory(pid, path, anonymous=False)
    with open(path, "rb") as file:  # for the pages that the process has not touched
        os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    return done
