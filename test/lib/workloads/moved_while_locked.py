"""Uses the new path of a directory that mount A has moved, while a call on mount B holds a kernel lock.

Arguments: A, B, and the process ID of A's client. That client is stopped, so the call waits for a recall.
"""

import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor, wait


def check(case, hold_lock):
    a, b = (f"{mount}/moved-during-{case}" for mount in sys.argv[1:3])
    client = int(sys.argv[3])
    for path in "old/dir/inner", "new", "from/x", "to":
        os.makedirs(f"{a}/{path}")
    pinned = os.open(f"{b}/old/dir", os.O_RDONLY)
    os.rename(f"{a}/old/dir", f"{a}/new/dir")
    for path in "old", "from", "to":
        os.listdir(f"{a}/{path}")
        os.stat(f"{b}/{path}")
    with ThreadPoolExecutor() as pool:
        os.kill(client, signal.SIGSTOP)
        try:
            holder = pool.submit(hold_lock, b)
            wait([holder], 0.2)
            user = pool.submit(os.stat, f"{b}/new/dir/inner")
            wait([user], 0.2)
        finally:
            os.kill(client, signal.SIGCONT)
    holder.result()
    os.close(pinned)
    return user.exception()


errors = [
    check("rename", lambda top: os.rename(f"{top}/from/x", f"{top}/to/x")),
    check("mkdir", lambda top: os.mkdir(f"{top}/old/another")),
]
assert not any(errors), errors
