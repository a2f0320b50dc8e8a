"""The disk of one target: ext4 on a loop device, with the ways in which it can fail."""

import contextlib
import fcntl
import os
import struct
from pathlib import Path

from .base import Failure, execute

DISK_BYTES = 512 << 20
FIFREEZE, FITHAW, EXT4_IOC_SHUTDOWN = 0xC0045877, 0xC0045878, 0x8004587D
WITHOUT_FLUSH = 2


class Disk:
    def __init__(self, path, image):
        self.path, self.image = path, image
        path.mkdir()
        self.format()

    def format(self):
        self.image.unlink(missing_ok=True)
        with self.image.open("wb") as image:
            image.truncate(DISK_BYTES)
        execute("mkfs.ext4", "-q", "-m0", "-b4096", "-Elazy_itable_init,lazy_journal_init,nodiscard", self.image)
        self.mount()
        (self.path / "lost+found").rmdir()

    def mount(self):
        execute("mount", "-t", "ext4", "-o", "loop,errors=remount-ro,noinit_itable", self.image, self.path)

    def unmount(self):
        """Continues on a copy of the image, because a short-circuit reader may still have a file open."""
        self.shut_down()
        execute("umount", "--lazy", self.path)
        execute("cp", "--sparse=always", self.image, f"{self.image}.new")
        os.rename(f"{self.image}.new", self.image)

    def shut_down(self):
        """Drops all that is not on the device yet. Every later call fails with EIO."""
        self._control(EXT4_IOC_SHUTDOWN, WITHOUT_FLUSH)

    def turn_read_only(self):
        """As after an error in ext4's metadata."""
        Path("/sys/fs/ext4", self._device(), "trigger_fs_error").write_text("injected by tools/soak")

    def freeze(self):
        self._control(FIFREEZE)

    def thaw(self):
        with contextlib.suppress(OSError, Failure):  # It is not frozen, or not mounted.
            self._control(FITHAW)

    @contextlib.contextmanager
    def filled(self, byte_count=DISK_BYTES):
        """Takes that much space, or all that is left."""
        filler = self.path / f"filler{byte_count}"
        execute("fallocate", "--length", byte_count, filler, statuses=(0, 1))
        try:
            yield
        finally:
            filler.unlink()

    def _device(self):
        for line in Path("/proc/self/mounts").read_text().splitlines():
            if line.startswith("/dev/loop") and line.split()[1] == str(self.path):
                return Path(line.split()[0]).name
        raise Failure(f"{self.path} is not on a loop device of its own")

    def _control(self, request, argument=0):
        self._device()  # The request must never reach another file system.
        descriptor = os.open(self.path, os.O_RDONLY)
        try:
            fcntl.ioctl(descriptor, request, struct.pack("I", argument))
        finally:
            os.close(descriptor)
