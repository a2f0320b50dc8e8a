"""epoch_costs.py STEP MOUNT MDS_PID MDS_ADDRESS SEED: what shuffled reads cost the MDS."""

import os
import random
import re
import subprocess
import sys
import time
from pathlib import Path

import trainfs
from small_file_requests import cost

STEP, MOUNT, PID, ADDRESS, SEED = sys.argv[1:]
FLAT, CLASSES, CLASS_FILES = 24_000, 30, 200
DATASETS = (
    [f"flat/{n}" for n in range(FLAT)],
    [f"classes/{n % CLASSES}/{n}" for n in range(CLASSES * CLASS_FILES)],
)
ENTRIES_PER_NAME = 1 + 6  # its own lookup, and the budget of EntryPrefetchRule::kFewClients
ENTRY_BYTES_MAX = 450
# For each file. A table of this size is rewritten at each checkpoint, so a slow epoch writes more.
LOGGED_BYTES_MAX, TABLE_BYTES_MAX = 128, 64
CHECKPOINT_SECONDS = 5
choice = random.Random(int(SEED))


def shuffled(names, share=1.0):
    return choice.sample(names, int(len(names) * share))


def sent_bytes():
    lines = subprocess.run(["ss", "-HOtinp"], capture_output=True, text=True, check=True).stdout.splitlines()
    return sum(int(n) for line in lines if f"pid={PID}," in line for n in re.findall(r"bytes_acked:(\d+)", line))


def written_bytes():
    """Includes replies. `write_bytes` counts dirtied page cache, which can be several times what was written."""
    fields = dict(line.split(": ") for line in Path(f"/proc/{PID}/io").read_text().splitlines())
    return int(fields["wchar"])


def stat_all(names):
    return [os.stat(f"{MOUNT}/{name}") for name in names]


def make():
    for name in DATASETS[0] + DATASETS[1]:
        path = Path(MOUNT, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        with path.open("wb") as file:
            file.truncate(1)  # a read of an empty file does not reach the client


def check_shares(stat):
    """Chance decides how much of the budget is used. All entries of a dataset would cost five times the limit."""
    for names in DATASETS:
        share = shuffled(names, 0.02)
        before = sent_bytes()
        for name in share:
            stat(name)
        sent, used = sent_bytes() - before, {*share, *map(os.path.dirname, share)}
        print(f"{STEP}: {sent / len(share):.0f} bytes sent for each of {len(share)} files")
        assert 0 < sent < len(used) * ENTRIES_PER_NAME * ENTRY_BYTES_MAX


def mount_share():
    check_shares(lambda name: os.stat(f"{MOUNT}/{name}"))


def library_share():
    with trainfs.Volume(ADDRESS, "trainfs").mount() as volume:
        check_shares(lambda name: volume.stat(f"/{name}"))


def whole():
    for names in DATASETS:
        requests = cost(MOUNT, stat_all, shuffled(names))["mds.questions"]
        print(f"{requests} requests for {len(names)} files")
        assert requests < len(names) / 6


def has_access_time(name):
    """A new session has no cached atime."""
    with trainfs.Volume(ADDRESS, "trainfs").mount() as volume:
        found = volume.stat(f"/{name}")
    return found.st_atime_ns > found.st_ctime_ns


def check_epoch(is_stored):
    names = shuffled(DATASETS[0])
    stat_all(names)
    before, began = written_bytes(), time.monotonic()
    for name in names:
        assert Path(MOUNT, name).read_bytes() == b"\0"
    # The last batch follows within seconds.
    deadline = time.monotonic() + 60
    while not is_stored(names[-1]):
        assert time.monotonic() < deadline, "the MDS does not learn of the reads"
        time.sleep(1)
    each = (written_bytes() - before) / len(names)
    checkpoints = 1 + int((time.monotonic() - began) / CHECKPOINT_SECONDS)
    print(f"{STEP}: {each:.0f} bytes written for each of {len(names)} files, in up to {checkpoints} checkpoints")
    assert 0 < each < LOGGED_BYTES_MAX + checkpoints * TABLE_BYTES_MAX


def first_read():
    check_epoch(has_access_time)


def heat_of(name):
    return dict(line.split("=") for line in os.getxattr(f"{MOUNT}/{name}", "trainfs.heat").decode().splitlines())


def is_warm(name):
    return float(heat_of(name)["reads_per_hour"]) > 0


def heated_read():
    """The MDS stores heat after 1/360 of an hour. stored_heat() proves that the count has included all of it."""
    check_epoch(lambda name: is_warm(name) and float(heat_of(name)["idle_hours"]) >= 0.03)


def stored_heat():
    assert all(is_warm(name) for name in DATASETS[0])
    assert not any(is_warm(name) for name in shuffled(DATASETS[1], 0.02))


def access_times():
    read, unread = (stat_all(names) for names in DATASETS)
    assert all(each.st_atime_ns > each.st_ctime_ns for each in read)
    assert all(each.st_atime_ns <= each.st_ctime_ns for each in unread)


globals()[STEP]()
