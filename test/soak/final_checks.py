"""What must hold after the load. The checks run in the order of ALL."""

import errno
import json
import re
import shutil
import time
from pathlib import Path

import replicas

from . import manifest, slots
from .base import CommandFailed, Failure, execute, wait_until_none
from .bucket import actions as bucket_actions
from .bucket import linked
from .clients import Mount

FRESH_MOUNT = "fresh-mount"
TIME_ERROR_SECONDS_MAX = 60
STAYS = f"(export it first|{bucket_actions.NOT_CURRENT})"
EXIT_LOST = 3  # of minicluster


def health_recovers(run):
    run.cluster.await_health()


def files_equal_the_model(run):
    """On a mount with empty caches."""
    run.cluster.mount([Mount(run.cluster, FRESH_MOUNT)])
    top = run.dir / FRESH_MOUNT
    for tree in (*run.trees, run.dataset):
        _compare(top / tree.name, manifest.describe(tree.workload.model))
    run.versions.check_file((top / slots.DIRECTORY / slots.FILE).read_bytes(), run.versions.acknowledged)
    for mount in run.mounts:
        execute("cmp", *(path / slots.DIRECTORY / slots.OVERLAPS for path in (top, mount.path)))


def snapshots_and_clones_equal_the_model(run):
    for path, wanted in run.copies.items():
        _compare(run.dir / FRESH_MOUNT / path, wanted)


def encoded_files_equal_the_model(run):
    for name in run.encoded.names:
        run.encoded.compare(FRESH_MOUNT, name)


def restored_backups_equal_the_model(run):
    """The last backup of the load, and one more that builds on it."""
    if not (backups := run.backups):
        return
    if backups.wanted is not None:
        backups.tfs("restore", "--to", target := run.dir / FRESH_MOUNT / "restored")
        _compare(target, backups.wanted)
    backups.tfs("run")
    backups.tfs("restore", "--to", target := run.dir / FRESH_MOUNT / "restored-at-the-end")
    _compare(target, manifest.describe(backups.tree.workload.model))


def linked_files_equal_the_bucket(run):
    """The data then comes from the bucket. The files end up released, which the later checks must cope with."""
    if not run.linked:
        return
    top = run.dir / FRESH_MOUNT / linked.DIRECTORY
    for path, allowed in run.linked_copies.items():
        bucket_actions.check_copy(run.dir / FRESH_MOUNT / path, allowed)
    for _ in range(2):  # The first may join an older one.
        bucket_actions.refresh(run)
    _transfer_all("export", top, "conflict")
    bucket_actions.refresh(run)
    statuses = _statuses(top)
    _transfer_all("release", top, STAYS)
    for state in map(json.loads, execute("tfs", "hsm_state", "--json", *statuses).splitlines()):
        if not state["released"] and statuses[state["path"]][1] and f"/{linked.BOTH}" not in state["path"]:
            raise Failure(f"this file is not released: {state}")
    usage = _project_usage(top)
    run.linked.call("check_bucket", bucket_actions.digests(top))
    if (found := _project_usage(top)) > usage:  # Removed files may have counted before.
        raise Failure(f"restores have raised the quota usage of {top} from {usage} to {found} bytes")
    _transfer_all("release", top, STAYS)
    if changed := [path for path, status in _statuses(top).items() if statuses.get(path) != status]:
        raise Failure(f"releases and restores have changed the inode, size or times of {' '.join(changed)}")


def _transfer_all(verb, top, conflict):
    """Waits for files whose last writer the MDS still counts. Only files that both sides change may fail."""

    def problem():
        try:
            bucket_actions.transfer(verb, top, races=rf"/{linked.BOTH}\d.*{conflict}")
        except CommandFailed as failure:
            if "open for writing" not in failure.output and "being moved" not in failure.output:
                raise
            return str(failure)

    wait_until_none(problem)


def _statuses(top):
    found = {str(path): path.stat() for folder in linked.FOLDERS for path in (top / folder).iterdir()}
    return {path: (each.st_ino, each.st_size, each.st_mtime_ns, each.st_ctime_ns) for path, each in found.items()}


def _project_usage(top):
    records = json.loads(execute("tfs", "quota", "--json", "-p", linked.PROJECT, top))
    return sum(each["bytes"]["used"] for each in records)


def new_times_are_right(run):
    for mount in run.mounts:
        for tree in run.trees:
            path, began = mount.path / tree.name / f"time-{mount.name}", time.time()
            path.write_text("data")
            status = path.stat()
            for found in (status.st_mtime, status.st_ctime):
                if not began - TIME_ERROR_SECONDS_MAX < found < time.time() + TIME_ERROR_SECONDS_MAX:
                    raise Failure(f"a time of the new file {path} is off by {found - began:.0f} s")


def _has_only_zeros(path):
    """The bucket's owner may have destroyed a released file. The check of linked files has judged that."""
    try:
        return not path.read_bytes().strip(b"\0")
    except OSError as error:
        if error.errno != errno.EIO:
            raise
        return False


def _overestimates(top):
    """The sums by which `st_blocks` can be too high. It counts all of a file that was emptied and then extended."""
    sums, files = {0}, {each.lstat().st_ino: each for each in Path(top).rglob("*") if not each.is_symlink()}
    for path in filter(Path.is_file, files.values()):
        status = path.stat()
        if 0 < status.st_size <= 512 * status.st_blocks and _has_only_zeros(path):
            sums |= {each + 512 * status.st_blocks for each in sums}
    return sums


def totals_equal_a_walk(run):
    """The allocated space of a file is certain only once its writers have closed it."""

    def usage(*options):
        listed = json.loads(execute("tfs", "du", "--json", "-d", 3, *options, run.dir / FRESH_MOUNT))
        return {entry["path"]: entry for entry in listed}

    def problem():
        totals, walked = usage(), usage("--walk")
        for path, entry in totals.items():
            keys = ["files", "directories", "apparent_bytes", "further_names"]
            excess = walked.get(path, entry)["allocated_bytes"] - entry["allocated_bytes"]
            if entry["settled"] and not (excess > 0 and excess in _overestimates(path)):
                keys.append("allocated_bytes")
            if entry["source"] != "totals" or any(entry[key] != walked.get(path, {}).get(key) for key in keys):
                return f"tfs du gives {entry}, but a walk gives {walked.get(path)}"
        return None

    wait_until_none(problem)


def copies_are_equal(run):
    """The OSSs destroy objects in the background. fsck counts the copies."""
    wait_until_none(lambda: "\n".join(replicas.differences(run.cluster.dir, copies=None)))


def fsck_is_clean(run):
    execute("tfs", "fsck", run.dir / FRESH_MOUNT)


def no_object_leaks(run):
    """All files go through the trash, and expire."""
    for path in (run.dir / FRESH_MOUNT).iterdir():
        if (path / ".snapshots").exists():
            names = [each["name"] for each in json.loads(execute("tfs", "snapshot", "list", "--json", path))]
            if names:
                execute("tfs", "snapshot", "delete", path, *names)
        if (path / ".snapshots").exists():  # tfs backup keeps its working directory there.
            shutil.rmtree(path / ".snapshots")
        shutil.rmtree(path)
    run.cluster.tfs("set_param", "trash=1s")

    def problem():
        left = [f"{path.parents[3].name}/{path.name}" for path in run.cluster.objects()]
        return left and f"{len(left)} objects of removed files are left: {' '.join(left[:10])}"

    wait_until_none(problem)
    if any(path.exists() for path in run.cluster.leftovers):
        run.say("fsck removes the fragments that have lost their marks")
        run.cluster.insist("fsck", "--repair", statuses=(0, errno.EUCLEAN))
        run.cluster.leftovers.clear()
        wait_until_none(problem)


def daemons_shut_down_cleanly(run):
    """A client reports the losses that no call has seen. Only a fault may have caused them."""
    try:
        run.cluster.shut_down()
    except CommandFailed as failure:
        names = re.findall(r"(\S+): lost before unmount", failure.output)
        power_cuts = run.counts["site-power-cut"] + run.counts["power-cut-after-encoding"]
        is_excused = all(run.excuses(name, 0) or power_cuts for name in names)
        if failure.status != EXIT_LOST or "dropped at" in failure.output or not is_excused:
            raise
        run.say(failure.output)
    for name in run.cluster.mdss:
        for target in run.cluster.targets(name):
            execute("trainfs-mds", "--check", target)


def _compare(top, wanted):
    manifest.compare(top, manifest.describe(top), wanted)


ALL = (
    health_recovers,
    files_equal_the_model,
    snapshots_and_clones_equal_the_model,
    encoded_files_equal_the_model,
    restored_backups_equal_the_model,
    linked_files_equal_the_bucket,
    new_times_are_right,
    totals_equal_a_walk,
    copies_are_equal,
    fsck_is_clean,
    no_object_leaks,
    daemons_shut_down_cleanly,
)
