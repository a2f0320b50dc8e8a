"""The mount of a client, and its line in fstab."""

from __future__ import annotations

import os
import time
from collections.abc import Sequence

from .system import (
    FSTAB,
    Failure,
    Json,
    Mount,
    attempt,
    changed_state,
    fields_of,
    is_installed,
    load_state,
    mount_table,
    read_text,
    run,
    write_text,
)

TYPES = ("trainfs", "fuse.trainfs")
OPTIONS = ["_netdev", "nofail", "noatime"]
# With these, a node that boots first waits for the servers. The mount helper of release 0.2.0 refuses bg.
NEWER_OPTIONS = ["bg", "x-systemd.mount-timeout=infinity"]
COVER = "trainfs-not-mounted"  # The helper puts it on a mount point while it waits.


def recorded_point(fsname: str) -> str:
    return str(load_state()["mountpoints"].get(fsname, ""))


def key_option(options: list[str]) -> str:
    return next((each.removeprefix("key=") for each in reversed(options) if each.startswith("key=")), "")


def is_line_for(line: str, point: str) -> bool:
    fields = fields_of(line)
    return bool(fields) and os.path.normpath(fields[1]) == point


def with_line(fstab: str, point: str, wanted: str) -> str:
    """Replaces the line of a trainfs mount point in place, or adds it. An empty `wanted` removes it."""
    lines: list[str] = []
    for line in fstab.splitlines():
        if not is_line_for(line, point) or fields_of(line)[2] not in TYPES:
            lines.append(line)
        elif wanted and wanted not in lines:
            lines.append(wanted)
    if wanted and wanted not in lines:
        lines.append(wanted)
    return "".join(line + "\n" for line in lines)


def refusal(source: str, options: list[str], command: Sequence[str] = ("mount.trainfs",)) -> str:
    checked = attempt(*command, source, "/", "-f", "-o", ",".join(options))
    return "" if checked.status == 0 else checked.errors.strip() or checked.reason


def fstab_line(wanted: Json) -> str:
    newer = [] if refusal(wanted["source"], NEWER_OPTIONS) else NEWER_OPTIONS
    return f"{wanted['source']} {wanted['point']} trainfs {','.join(OPTIONS + newer + wanted['options'])} 0 0"


def mount_at(point: str) -> Mount | None:
    # Resolving the mount point itself could hang.
    resolved = os.path.join(os.path.realpath(os.path.dirname(point)), os.path.basename(point))
    return next((each for each in reversed(mount_table()) if each.point == resolved and each.source != COVER), None)


def clients() -> list[Json]:
    """What `tfs client status` says about each mount of this host."""
    if not is_installed("tfs") or not any(mount.type in TYPES for mount in mount_table()):
        return []
    return list(attempt("tfs", "client", "status", "--json").json())


def is_dead(mount: Mount, statuses: list[Json]) -> bool:
    return any(each["mounted_on"] == mount.point and each["outcome"] == "dead" for each in statuses)


def problem_of(wanted: Json, mount: Mount | None) -> str:
    point, ending = wanted["point"], ":/" + wanted["source"].rpartition(":/")[2]
    for fields in (fields_of(line) for line in read_text(FSTAB).splitlines() if is_line_for(line, point)):
        if fields[2] not in TYPES or not fields[0].endswith(ending):
            return f"{FSTAB} mounts {fields[0]} at {point}; remove that line, or set trainfs_mountpoint"
    if mount and (mount.type not in TYPES or not mount.source.endswith(ending)):
        return f"{mount.source} is mounted at {point}; unmount it, or set trainfs_mountpoint"
    if not mount and os.path.lexists(point) and (os.path.islink(point) or not os.path.isdir(point)):
        return f"the mount point {point} is not a directory"
    if not mount and os.path.isdir(point) and os.listdir(point):
        return f"the mount point {point} is not empty, and a mount would hide its files; move them away"
    if wanted["own_key"] and not os.path.isfile(wanted["own_key"]):
        return f"trainfs_mount_options names the key {wanted['own_key']}, which does not exist; install it first"
    if not os.path.exists("/dev/fuse"):
        return "there is no /dev/fuse; run 'modprobe fuse'"
    return ""


def describe(fsname: str, wanted: Json | None) -> Json:
    """Compares the host with the wanted mount, which is None if the host is not a client."""
    statuses, fstab = clients(), read_text(FSTAB)
    found = {
        "point": recorded_point(fsname),
        "sources": [fields[0] for fields in map(fields_of, fstab.splitlines()) if fields and fields[2] in TYPES],
        # A client that does not name its program can be an old one.
        "replaced": any(each.get("installed_program") != "same" and each["outcome"] != "waiting" for each in statuses),
    }
    if wanted is not None:
        mount = mount_at(wanted["point"])
        outcomes = {each["outcome"] for each in statuses if each["mounted_on"] == wanted["point"]}
        has_options = bool(wanted["options"]) and is_installed("mount.trainfs")
        found.update(
            problem=problem_of(wanted, mount),
            options_problem=refusal(wanted["source"], wanted["options"]) if has_options else "",
            mounted=mount is not None and not is_dead(mount, statuses),
            in_doubt=bool(outcomes - {"running", "waiting", "dead"}),
            refusal=next((each.get("refusal") for each in statuses if each["mounted_on"] == wanted["point"]), None),
            in_fstab=fstab_line(wanted) in fstab.splitlines() and found["point"] == wanted["point"],
        )
    return found


def edit_fstab(point: str, line: str) -> bool:
    before = read_text(FSTAB)
    after = with_line(before, point, line)
    if after != before:
        write_text(FSTAB, after, 0o644)
    run("systemctl", "daemon-reload")
    return after != before


def mount_unit(point: str) -> str:
    return run("systemd-escape", "--path", "--suffix=mount", os.path.realpath(point)).output.strip()


def record(fsname: str, wanted: Json) -> list[str]:
    """Writes the line of fstab. Returns warnings."""
    with changed_state() as state:
        state["mountpoints"][fsname] = wanted["point"]
    line = fstab_line(wanted)
    former = [fields_of(each)[3:4] for each in read_text(FSTAB).splitlines() if is_line_for(each, wanted["point"])]
    edit_fstab(wanted["point"], line)
    differences = set(former[0][0].split(",")) ^ set(line.split()[3].split(",")) if former and former[0] else set()
    if differences - set(NEWER_OPTIONS) and mount_at(wanted["point"]):
        return [f"the new options of {wanted['point']} take effect when it is mounted again"]
    return []


def mount(fsname: str, wanted: Json) -> list[str]:
    """Mounts through systemd, so that the client does not belong to this SSH session. Returns warnings."""
    point = wanted["point"]
    if recorded_point(fsname) != point:
        unmount(fsname)
    present = mount_at(point)
    if present and is_dead(present, clients()):
        run("umount", "--lazy", point)
        present = None
    if not present:
        os.makedirs(point, mode=0o755, exist_ok=True)
    warnings = record(fsname, wanted)
    if not present:
        unit = mount_unit(point)
        attempt("systemctl", "restart", unit)
        if not mount_at(point):
            log = attempt("journalctl", "--unit", unit, "--lines=5", "--output=cat", "--no-pager").output
            raise Failure(f"{point} has not been mounted:\n{log}")
    # A running client needs a few seconds to notice a new key.
    deadline = time.monotonic() + 30
    while (outcome := attempt("stat", "--file-system", point, seconds=60)).status != 0:
        if time.monotonic() > deadline:
            raise Failure(f"{point} is mounted, but does not work: {outcome.reason}")
        time.sleep(1)
    return warnings


def unmount(fsname: str) -> None:
    """Undoes mount(). It fails, and changes nothing, while a job uses the mount."""
    point = recorded_point(fsname)
    if not point:
        return
    present = mount_at(point)
    if present and present.type in TYPES:
        run("umount", point, seconds=600)
    attempt("systemctl", "stop", mount_unit(point))  # It may still be waiting for the servers.
    edit_fstab(point, "")
    with changed_state() as state:
        del state["mountpoints"][fsname]


def restart_clients() -> None:
    outcomes = attempt("tfs", "client", "restart", "--all", "--replaced", "--timeout=5m", "--json", seconds=1800).json()
    failed = [each for each in outcomes if each["outcome"] not in ("restarted", "skipped", "waiting")]
    if failed:
        raise Failure("; ".join(f"{each['mounted_on']} keeps its old client: {each['reason']}" for each in failed))
