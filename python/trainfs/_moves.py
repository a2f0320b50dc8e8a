"""Copies, moves and links for the fsspec file system, within a volume or between two."""

from __future__ import annotations

import errno
import posixpath
import shutil
import stat

from .volume import Volume


def is_same_file_system(one: Volume, other: Volume) -> bool:
    return one is other or one.get_volume_id() == other.get_volume_id()


def real_directory(volume: Volume, path: str) -> str:
    """Resolves the relative links in the path of a directory."""
    volume.stat(path)  # fails for a loop of links
    real = "/"
    for name in path.split("/"):
        parent, real = real, posixpath.normpath(posixpath.join(real, name))
        if volume.islink(real):
            if (destination := volume.readlink(real)).startswith("/"):
                raise OSError(errno.EINVAL, "cannot make a link below an absolute link; use the real path", real)
            real = real_directory(volume, posixpath.join(parent, destination))
    return real


def copy_file(source: Volume, from_path: str, target: Volume, to_path: str, syncs: bool) -> None:
    with source.fopen(from_path) as original:
        is_same_inode = target.exists(to_path) and target.stat(to_path).st_ino == original.fstat().st_ino
        if is_same_inode and is_same_file_system(source, target):
            raise shutil.SameFileError(f"{from_path!r} and {to_path!r} are the same file")
        with target.fopen(to_path, "w") as copy:
            source.copyfileobj(original, copy)
            if syncs:
                copy.fsync()


def move(source: Volume, from_path: str, target: Volume, to_path: str) -> None:
    """Copies where it cannot rename, as between file systems or projects. A copy is durable before its source goes."""
    if source is target:
        try:
            source.rename(from_path, to_path)
            return
        except OSError as error:
            if error.errno != errno.EXDEV:
                raise
    status = source.lstat(from_path)
    if stat.S_ISLNK(status.st_mode):
        if target.islink(to_path) or target.isfile(to_path):
            target.unlink(to_path)
        target.symlink(source.readlink(from_path), to_path)
        source.unlink(from_path)
        return
    is_directory = stat.S_ISDIR(status.st_mode)
    if is_directory:
        names = source.listdir(from_path)
        target.mkdir(to_path, 0o700)
        for name in names:
            move(source, posixpath.join(from_path, name), target, posixpath.join(to_path, name))
    else:
        copy_file(source, from_path, target, to_path, syncs=True)
    target.utime(to_path, ns=(status.st_atime_ns, status.st_mtime_ns))
    target.chmod(to_path, stat.S_IMODE(status.st_mode))
    (source.rmdir if is_directory else source.unlink)(from_path)
