"""Cases for the parameter queued-renames. Usage: python3 -m queued_renames CASE ARGUMENT..."""

import ctypes
import errno
import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from async_dirops import requests, status, sync, take_hold, wait_until_cached
from restarts import number
from write_behind import write_to_full_ost

AT_FDCWD, RENAME_NOREPLACE = -100, 1
LINKED = "source/mail", "source/settings"
ATTEMPTS = 20  # On a busy machine a hold can end early.


def rename_exclusively(old, new):
    if ctypes.CDLL(None, use_errno=True).renameat2(AT_FDCWD, bytes(old), AT_FDCWD, bytes(new), RENAME_NOREPLACE):
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))


def error_of(function, *arguments):
    try:
        function(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]
    return None


def name_requests(directory):
    return sum(requests(directory, kind) for kind in ("rename", "link", "unlink"))


def publish(path, data):
    draft = path.with_name(f"{path.name}.draft")
    draft.write_bytes(data)
    draft.replace(path)


def queued_once(top, case):
    """Runs the case in new directories until it says that its changes were queued."""
    for attempt in range(ATTEMPTS):
        name = f"{case.__name__}{attempt}"
        Path(top, name).mkdir()
        if case(name):
            return name
    sys.exit(f"{case.__name__}: the changes waited for the MDS")


def coherence(a, b):
    """Mount b finds what mount a has just queued, with the same link counts and times."""

    def change(here):
        take_hold(here)
        (here / "below").mkdir()
        for name in "moved", "linked", "relinked", "replacing", "replaced":
            (here / name).write_text(name)
        (here / "pointer.new").symlink_to("linked")
        before = name_requests(here)
        (here / "moved").rename(here / "below/moved")
        os.link(here / "linked", here / "below/linked")
        os.link(here / "relinked", here / "below/relinked")
        (here / "relinked").unlink()
        (here / "replacing").replace(here / "replaced")
        rename_exclusively(here / "pointer.new", here / "pointer")
        return name_requests(here) == before

    def look(name):
        here, there = Path(a, name), Path(b, name)
        was_queued = change(here)
        paths = ".", "below", "below/moved", "linked", "below/linked", "below/relinked", "replaced", "pointer"
        seen = {path: status(here / path) for path in paths}
        assert {path: status(there / path) for path in reversed(paths)} == seen
        assert sorted(os.listdir(there)) == ["below", "linked", "pointer", "replaced"]
        assert (there / "replaced").read_text() == "replacing"
        assert ((there / "linked").stat().st_nlink, (there / "below/relinked").stat().st_nlink) == (2, 1)
        # Another delegation covers the moved file now.
        assert (here / "below/moved").read_text() == "moved"
        (there / "below/moved").write_text("changed")
        assert (here / "below/moved").read_text() == "changed"
        return was_queued

    queued_once(a, look)


def readers(a, b):
    """A replaced file stays for the handles of both mounts."""

    def replace(name):
        here, there = Path(a, name), Path(b, name)
        for each in "near", "far":
            (here / each).write_bytes(b"old")
        with (here / "near").open("rb") as near, (there / "far").open("rb") as far:
            take_hold(here)
            publish(here / "near", b"new")
            (here / "far").stat()
            before = name_requests(here)
            publish(here / "far", b"new")
            was_queued = name_requests(here) == before
            sync(here)
            for file in near, far:
                assert (os.fstat(file.fileno()).st_nlink, file.read()) == (0, b"old")
        assert (there / "near").read_bytes() == (there / "far").read_bytes() == b"new"
        return was_queued

    queued_once(a, replace)


def locks(a, b):
    """Mount a takes a lock file without the MDS, and then neither mount can take it."""
    for take in os.link, rename_exclusively:

        def contest(name, take=take):
            here, there = Path(a, name), Path(b, name)
            for draft in there / "theirs", here / "ours", here / "again":
                draft.touch()
            take_hold(here)
            (here / "ours").stat()
            before = name_requests(here)
            take(here / "ours", here / "lock")
            was_queued = name_requests(here) == before
            assert error_of(take, here / "again", here / "lock") == "EEXIST"
            assert error_of(take, there / "theirs", there / "lock") == "EEXIST"
            return was_queued

        contest.__name__ = take.__name__
        queued_once(a, contest)


def absent_names(a, b):
    """In a large directory that it has not made, the client soon knows which names are free."""
    here, there, old, new = Path(a, "large"), Path(b, "large"), 600, 200
    there.mkdir()
    for index in range(old):
        (there / f"old{index}").touch()
    sync(there)
    for attempt in range(ATTEMPTS):
        before = requests(a, "lookup")
        for index in range(new):
            publish(here / f"new{attempt}.{index}", b"")
        if requests(a, "lookup") - before < new / 2:
            break
    else:
        sys.exit("each new name costs a lookup")
    assert all((here / f"old{index}").exists() for index in range(old))
    (there / "late").touch()
    assert (here / "late").exists()


def refused(a, ost):
    """A write that its OST refuses does not let the rename replace a good file."""
    top = Path(a, "refused")
    top.mkdir()
    (top / "good").write_bytes(b"good")
    (draft,) = write_to_full_ost(ost, [f"{top}/draft"], lambda: take_hold_without_data(top))
    assert error_of(os.replace, top / "draft", top / "good") == "EIO"
    assert error_of(os.close, draft) == "ENOSPC"
    os.unlink(f"{ost}/filler")
    assert (top / "good").read_bytes() == b"good"


def take_hold_without_data(directory):
    for _ in range(8):
        (directory / "probe").touch()
        (directory / "probe").unlink()


def queue_changes(mount, leader):
    """Leaves the leader stopped, and changes that it lacks in a directory, whose name is the result."""

    def change(top):
        publish(top / "state", b"new")
        (top / "object.draft").write_bytes(b"object")
        os.link(top / "object.draft", top / "below/object")
        (top / "object.draft").unlink()
        (top / "synced").rename(top / "below/synced")
        for each in "mail", "settings":
            os.link(top / "source" / each, top / "below" / each)

    def stalled(name):
        top = Path(mount, name)
        wait_until_cached(top)
        take_hold(top)
        (top / "below").mkdir()
        (top / "source").mkdir()
        for each in "state", "synced", "source/mail", "source/settings":
            (top / each).write_bytes(b"old")
            sync(top / each)
        os.kill(leader, signal.SIGSTOP)
        changing = ThreadPoolExecutor(1).submit(change, top)
        try:
            changing.result(2)
        except TimeoutError:
            os.kill(leader, signal.SIGCONT)
            changing.result()
            return False
        return True

    return queued_once(mount, stalled)


def contents(top):
    return {str(path.relative_to(top)): path.read_bytes() for path in Path(top).rglob("*") if path.is_file()}


def survive(mount, other, leader, victim):
    """The client process or the leader dies with queued changes."""
    client = number(mount, "client_pid")
    name = queue_changes(mount, int(leader))
    if victim == "client":
        os.kill(client, signal.SIGKILL)
    os.kill(int(leader), signal.SIGCONT if victim == "client" else signal.SIGKILL)
    for top in other, mount:
        old = dict.fromkeys(["below/synced", "below/mail", "below/settings", *LINKED], b"old")
        assert contents(Path(top, name)) == {"state": b"new", "below/object": b"object", **old}
        assert Path(top, name, "below/object").stat().st_nlink == 1


def leave_queued(mount, leader):
    print(queue_changes(mount, int(leader)))


def is_lost(top):
    """Nothing was replaced, and each call that covers the changes says so once."""
    top = Path(top)
    assert error_of(sync, top / "state") == "EIO"
    assert error_of((top / "source/mail").unlink) == "EIO"
    assert error_of(publish, top / "source/settings", b"new") == "EIO"
    (top / "source/settings.draft").unlink()
    assert contents(top) == dict.fromkeys(["state", "synced", *LINKED], b"old")
    (top / "source/mail").unlink()
    assert error_of(sync, top / "synced") == "EIO"
    assert error_of(sync, top / "below") == "EIO"
    assert error_of(top.rename, top.with_name("published")) == "EIO"
    top.rename(top.with_name("published"))


if __name__ == "__main__":
    globals()[sys.argv[1]](*sys.argv[2:])
