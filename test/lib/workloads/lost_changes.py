"""A job whose client is evicted with queued changes and buffered writes. Usage: lost_changes DIRECTORY MDS_PID OST_PID

It leaves both servers stopped, prints "queued", and checks its errors after a line on stdin.
"""

import errno
import os
import shutil
import signal
import subprocess
import sys
import threading
from pathlib import Path

from async_dirops import sync, take_hold, wait_until_cached
from time_limits import TIME_FACTOR

TREES = "published", "moved", "rewritten", "locked", "replaced", "intact"


def fails(call, *arguments):
    try:
        call(*arguments)
    except OSError as error:
        if error.errno == errno.EIO:
            return
        raise
    sys.exit(f"{call.__name__}{arguments} succeeded")


def save(tree):
    Path(tree, "rank").mkdir(exist_ok=True)
    Path(tree, "rank/shard").write_bytes(b"")


def queue_changes(log):
    for tree in "published", "moved", "rewritten":
        save(tree)
    os.close(os.open("locked/lock", os.O_CREAT | os.O_EXCL | os.O_WRONLY))
    os.unlink("replaced/name")
    Path("replaced/name").write_bytes(b"")
    # The first write is too large to wait for an fsync. The second waits for the first on the client.
    for data in b"1" * (512 << 10), b"2" * 8192:
        os.pwrite(log, data, 0)


def stop_with_queue(top, servers):
    """On a busy machine a hold can end before the servers stand still."""
    for attempt in range(10):
        directory = Path(top, str(attempt))
        directory.mkdir(parents=True)
        os.chdir(directory)
        wait_until_cached(directory)
        log = os.open("log", os.O_CREAT | os.O_WRONLY)
        take_hold(directory)
        for tree in TREES:
            os.mkdir(tree)
        for path in "replaced/name", "replaced/other", "locked/state":
            Path(path).write_bytes(b"old")
            sync(path)
        for _ in range(3):
            os.pwrite(log, b"0", 0)
        os.fsync(log)
        sync("replaced")
        for server in servers:
            os.kill(server, signal.SIGSTOP)
        thread = threading.Thread(target=queue_changes, args=(log,))
        thread.start()
        thread.join(3)
        if not thread.is_alive():
            return log
        for server in servers:
            os.kill(server, signal.SIGCONT)
        thread.join()
        os.close(log)
    sys.exit("the changes waited for a server")


def run_children():
    """They close the job's descriptors by a call, at exec and at exit."""
    signal.alarm(60 * TIME_FACTOR)
    subprocess.run(["/bin/true"], check=True)
    subprocess.run(["/bin/true"], check=True, close_fds=False)
    if (child := os.fork()) == 0:
        os._exit(0)
    os.waitpid(child, 0)
    signal.alarm(0)


def check_renames():
    os.rename("intact", "intact.done")
    # Another process gets the directory's error, which is not that of the rename.
    assert subprocess.run(["sync", "published"], check=False).returncode != 0
    fails(os.rename, "published", "published.done")
    os.rename("published", "published.done")
    fails(shutil.move, "moved", "moved.done")
    assert not os.path.exists("moved.done")
    shutil.rmtree("moved")
    fails(save, "rewritten")
    save("rewritten")
    os.rename("rewritten", "rewritten.done")


def check_names():
    assert subprocess.run(["mkdir", "locked/bystander"], check=False).returncode != 0
    os.close(os.open("locked/state", os.O_RDWR))  # A program would answer an error with O_TRUNC.
    fails(os.open, "locked/state", os.O_WRONLY | os.O_TRUNC)
    assert Path("locked/state").read_bytes() == b"old"
    os.mkdir("locked/protected")
    assert Path("replaced/name").read_bytes() == b"old"
    sync("replaced/other")
    fails(sync, "replaced/name")
    sync("replaced/name")


def check_data(log):
    run_children()
    Path("log").read_bytes()
    fails(os.close, os.dup(log))
    fails(os.fsync, log)
    os.fsync(log)
    os.close(log)
    fails(os.link, "log", "log.done")


def main():
    log = stop_with_queue(sys.argv[1], [int(pid) for pid in sys.argv[2:]])
    run_children()
    print("queued", flush=True)
    sys.stdin.readline()
    check_renames()
    check_names()
    check_data(log)


main()
