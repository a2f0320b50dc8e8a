"""host_disk.py IMAGE DEV NAME ID: attaches a disk to a test host of hosts.sh, whose /dev is the directory DEV.

It returns when the device exists. A child process then does what udev does: it updates the links in /dev/disk whenever
a writer closes the device. That process keeps the loop device open, which detaches itself when the process ends.
"""

import ctypes
import os
import stat
import subprocess
import sys
from pathlib import Path

IN_CLOSE_WRITE = 8
LINKS = {"UUID": "by-uuid", "LABEL_ENC": "by-label"}


def attach(image: str) -> int:
    loop = subprocess.check_output(["losetup", "--find", "--show", image], text=True).strip()
    descriptor = os.open(loop, os.O_RDONLY)
    subprocess.check_call(["losetup", "--detach", loop])
    return descriptor


def watch(name: str) -> int:
    libc = ctypes.CDLL(None, use_errno=True)
    events: int = libc.inotify_init1(os.O_CLOEXEC)
    if events < 0 or libc.inotify_add_watch(events, name.encode(), IN_CLOSE_WRITE) < 0:
        raise OSError(ctypes.get_errno(), f"cannot watch {name}")
    return events


def link(path: Path, name: str) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    new = path.with_name(f".{name}")
    new.symlink_to(f"../../{name}")
    new.replace(path)


def update_links(name: str, old: set[Path]) -> set[Path]:
    probed = subprocess.run(["blkid", "-p", "-o", "udev", name], capture_output=True, text=True, check=False).stdout
    tags = dict(line.removeprefix("ID_FS_").split("=", 1) for line in probed.splitlines())
    new = {Path("disk", directory, tags[tag]) for tag, directory in LINKS.items() if tags.get(tag)}
    for path in new:
        link(path, name)
    for path in old - new:
        path.unlink(missing_ok=True)
    return new


def main() -> None:
    image, dev, name, identifier = sys.argv[1:]
    device = attach(image)
    os.chdir(dev)
    os.mknod(name, stat.S_IFBLK | 0o660, os.fstat(device).st_rdev)
    link(Path("disk/by-id", identifier), name)
    events = watch(name)
    links = update_links(name, set())
    if os.fork() == 0:
        os.setsid()
        while os.read(events, 4096):
            links = update_links(name, links)


if __name__ == "__main__":
    main()
