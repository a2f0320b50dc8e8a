"""The configuration files and systemd units of the MDS, the OSS, the manager and the bucket agent."""

from __future__ import annotations

import json
import os
import re
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import IO

from . import bucket_agent
from .bucket_agent import AGENT
from .disks import inspect, release_devices
from .system import CONFIG_DIR, Failure, Json, attempt, is_installed, read_text, run, write_text

INSTANCES = {"mds": "mdt0", "oss": "oss0", "manager": "manager", AGENT: AGENT}  # as in the manual
TARGET_KEYS = {"mds": "target", "oss": "targets"}
MARK_START = "# Ansible overwrites this file for the file system "
# A file here says that a unit has not been restarted since its configuration changed. A reboot does both.
PENDING_RESTARTS = Path("/run/trainfs-ansible")
RESTART_SECONDS = 900  # more than the units allow for a stop and a start


def unit_of(kind: str) -> str:
    return f"trainfs-{kind}@{INSTANCES[kind]}.service"


def kind_of(unit: str) -> str:
    return unit.removeprefix("trainfs-").partition("@")[0]


def config_of(unit: str) -> Path:
    return CONFIG_DIR / (unit.partition("@")[2].removesuffix(".service") + ".toml")


def variables_of(kind: str) -> str:
    """Where the inventory has the settings."""
    return "trainfs_buckets or trainfs_bucket_agent_config" if kind == AGENT else f"trainfs_{kind}_config"


def mark(fsname: str) -> str:
    return f"{MARK_START}{fsname}. Change the inventory instead."


def config_text(fsname: str, kind: str, settings: str, targets: list[str]) -> str:
    named = f"{TARGET_KEYS[kind]} = {json.dumps(targets, ensure_ascii=False)}\n" if kind in TARGET_KEYS else ""
    return f"{mark(fsname)}\n{named}{settings}"


def configured_targets(unit: str) -> list[str]:
    """Also reads a file that was written by hand. Python 3.9 has no parser for TOML."""
    item = r""""([^"\n]*)"|'([^'\n]*)'|#.*\n"""
    found = re.search(rf"^[ \t]*targets? *= *\[((?:{item}|[\s,])*)\]", read_text(config_of(unit)), re.MULTILINE)
    return [first or second for first, second in re.findall(item, found[1]) if first or second] if found else []


def configured_osts(running: list[str]) -> list[str]:
    """The UUIDs of the targets that the OSSs of this host are set to serve. One that cannot be read is ""."""
    uuids = []
    for unit in sorted({unit_of("oss"), *(each for each in running if kind_of(each) == "oss")}):
        names = configured_targets(unit)
        if not names and (unit in running or config_of(unit).exists()):
            uuids.append("")
        for name in names:
            uuids.append(name.removeprefix("UUID=") if name.startswith("UUID=") else inspect(name).get("uuid", ""))
    return uuids


def temporary_file(suffix: str) -> IO[str]:
    return tempfile.NamedTemporaryFile("w", suffix=suffix, encoding="utf-8")


def config_problem(kind: str, text: str, command: Sequence[str] = (), credentials: str = "") -> str:
    """What the installed program, or the one that `command` starts, has against this configuration."""
    if not command and not is_installed(f"trainfs-{kind}"):
        return ""
    with temporary_file(".toml") as file, temporary_file(".credentials") as secrets:
        if credentials:  # The agent reads them, and they may not be installed yet.
            print(credentials, file=secrets, flush=True)
            text = text.replace(json.dumps(str(bucket_agent.CREDENTIALS)), json.dumps(secrets.name))
        file.write(text)
        file.flush()
        checked = attempt(*(command or [f"trainfs-{kind}"]), f"--config={file.name}", "--check-config")
        said = re.sub(re.escape(file.name) + r"(:\d+)*:? *", "", checked.errors.strip())
    return "" if checked.status == 0 else said or checked.reason


def running_units() -> dict[str, bool]:
    """The active units of trainfs, and for each whether its program has been replaced since it started."""
    patterns = [f"trainfs-{kind}@*.service" for kind in (*INSTANCES, "gateway")]
    shown = run("systemctl", "show", "--property=Id,ActiveState,MainPID", *patterns).output
    units = {}
    for block in filter(None, shown.strip().split("\n\n")):
        values = dict(line.split("=", 1) for line in block.splitlines())
        if values["ActiveState"] in ("active", "reloading"):
            try:
                units[values["Id"]] = os.readlink(f"/proc/{values['MainPID']}/exe").endswith(" (deleted)")
            except FileNotFoundError:
                continue
    return units


def describe(fsname: str, kind: str, text: str | None, credentials: str = "") -> Json:
    """Compares the host with the wanted configuration, which is None if the host does not have this role."""
    unit = unit_of(kind)
    present = read_text(config_of(unit))
    is_current = present == text and not (PENDING_RESTARTS / unit).exists()
    is_current = is_current and (kind != AGENT or bucket_agent.is_current(credentials))
    return {
        "configured": bool(present),
        "foreign": bool(present) and mark(fsname) not in present,
        "of_another": MARK_START in present and mark(fsname) not in present,
        "current": is_current,
        "enabled": bool(present) and attempt("systemctl", "is-enabled", unit).output.strip() == "enabled",
        "problem": "" if text is None or present == text else config_problem(kind, text, (), credentials),
        "buckets": bucket_agent.configured_buckets(present),
    }


def restart(unit: str) -> None:
    outcome = attempt("systemctl", "restart", unit, seconds=RESTART_SECONDS)
    if outcome.status != 0:
        log = attempt("journalctl", "--unit", unit, "--lines=10", "--output=cat", "--no-pager").output
        raise Failure(f"{unit} does not start: {outcome.reason}\n{log}")
    (PENDING_RESTARTS / unit).unlink(missing_ok=True)


def serve(kind: str, text: str, may_restart: bool, credentials: str = "") -> None:
    """Enables and starts the unit. One that runs keeps its configuration, unless `may_restart` is set."""
    unit = unit_of(kind)
    if may_restart or unit not in running_units():
        if problem := config_problem(kind, text, (), credentials):
            raise Failure(f"{variables_of(kind)}: {problem}")
        former = configured_targets(unit)
        write_text(PENDING_RESTARTS / unit, "")
        # A server that does not run as root must be able to read its file. Only that of the manager has secrets.
        write_text(config_of(unit), text, 0o600 if kind == "manager" else 0o644)
        if kind == AGENT:
            bucket_agent.put_credentials(credentials)
        run("systemctl", "enable", unit)
        restart(unit)
        release_devices(sorted(set(former) - set(configured_targets(unit))))
    else:
        run("systemctl", "enable", unit)


def remove(kind: str) -> None:
    unit = unit_of(kind)
    if config_of(unit).exists():
        run("systemctl", "disable", "--now", unit, seconds=RESTART_SECONDS)
        release_devices(configured_targets(unit))
        if kind == AGENT:
            bucket_agent.withdraw_secrets()
        config_of(unit).unlink()
