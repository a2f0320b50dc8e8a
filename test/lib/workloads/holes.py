"""Where data and holes of sparse files are: the same random calls on a file of each directory.

  holes.py SEED STEPS REFERENCE DIRECTORY...

Writes, punches and truncations, at multiples of 4 KiB and at any place, and stores through a mapping: the content must be the
same everywhere. SEEK_DATA finds every page that holds something, and none that is a hole of REFERENCE, which frees a page only
if the whole of it is punched (tmpfs). One that is punched as far as it was written may be either.
"""
import ctypes
import errno
import mmap
import os
import random
import sys

PAGE = 4096
ZEROS = bytes(PAGE)
PUNCH, KEEP_SIZE = 2, 1
libc = ctypes.CDLL(None, use_errno=True)


def punch(fd, offset, length):
    if libc.fallocate(fd, PUNCH | KEEP_SIZE, ctypes.c_long(offset), ctypes.c_long(length)) != 0:
        raise OSError(ctypes.get_errno(), "fallocate")


def store(fd, offset, data):
    if offset + len(data) > os.fstat(fd).st_size:
        return
    with mmap.mmap(fd, len(data), offset=offset) as mapped:
        mapped[:] = data


def seek(fd, offset, whence):
    try:
        return os.lseek(fd, offset, whence)
    except OSError as error:
        return errno.errorcode[error.errno]


def extents(fd):
    """[begin, end) of all data."""
    found, at = [], 0
    while (begin := seek(fd, at, os.SEEK_DATA)) != "ENXIO":
        at = seek(fd, begin, os.SEEK_HOLE)
        assert at > begin >= 0, (begin, at)
        found.append((begin, at))
    return found


def check_seek(fd, found, at):
    """Seeking from any place agrees with the extents found from the start."""
    size = os.fstat(fd).st_size
    data = next((max(begin, at) for begin, end in found if end > at), "ENXIO")
    hole = next((end for begin, end in found if begin <= at < end), at if at < size else "ENXIO")
    got = seek(fd, at, os.SEEK_DATA), seek(fd, at, os.SEEK_HOLE)
    assert got == (data, hole), f"from {at}: {got}, expected {data, hole}"


def pages(found):
    return {page for begin, end in found for page in range(begin // PAGE, -(-end // PAGE))}


def filled(content):
    starts = range(0, len(content), PAGE)
    return {start // PAGE for start in starts if not ZEROS.startswith(content[start:start + PAGE])}


def change(choice, unit, pages):
    """A call, chosen once for all directories."""
    place = choice.randrange(pages) * PAGE + (choice.randrange(PAGE) if unit == 1 else 0)
    length = choice.choice((1, 1, 2, 16, 40)) * PAGE - (choice.randrange(PAGE) if unit == 1 else 0)
    match choice.randrange(8):
        case 0:
            return "truncate", lambda fd: os.ftruncate(fd, place)
        case 1:
            return "truncate to more", lambda fd: os.ftruncate(fd, os.fstat(fd).st_size + place)
        case 2 | 3:
            return "punch", lambda fd: punch(fd, place, length)
        case 4:
            data = choice.randbytes(length)
            return "store", lambda fd: store(fd, place // PAGE * PAGE, data)
        case _:
            data = choice.randbytes(length)
            return "write", lambda fd: os.pwrite(fd, data, place)


def main():
    seed, steps = int(sys.argv[1]), int(sys.argv[2])
    choice = random.Random(seed)
    files = [os.path.join(directory, "sparse") for directory in sys.argv[3:]]
    handles = [os.open(file, os.O_RDWR | os.O_CREAT | os.O_TRUNC) for file in files]
    for step in range(steps):
        name, call = change(choice, choice.choice((1, PAGE)), 200)
        probe = choice.randrange(300 * PAGE)
        reference = None
        for file, fd in zip(files, handles):
            call(fd)
            where = f"step {step}, after {name}: {file}"
            content, found = os.pread(fd, os.fstat(fd).st_size, 0), extents(fd)
            data, wanted = pages(found), filled(content)
            reference = reference or (content, data)
            assert content == reference[0], f"{where}: other content than {files[0]}"
            assert wanted <= data, f"{where}: pages {wanted - data} are no holes: {found}"
            assert data <= reference[1], f"{where}: pages {data - reference[1]} are holes: {found}"
            check_seek(fd, found, probe)


main()
