"""Commands, files and the state that the playbooks keep on a host. This folder runs on the hosts, with Python 3.9."""

from __future__ import annotations

import contextlib
import json
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Any

Json = dict[str, Any]

CONFIG_DIR = Path("/etc/trainfs")
FSTAB = Path("/etc/fstab")
STATE_DIR = Path("/var/lib/trainfs-ansible")
SEARCH_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
MESSAGE_CHARACTERS_MAX = 2000


class Failure(Exception):
    """Ends a task. The text is for the operator."""


@dataclass(frozen=True)
class Outcome:
    command: str
    status: int | None  # None after a timeout
    output: str
    errors: str

    @property
    def reason(self) -> str:
        said = (self.errors.strip() or self.output.strip())[-MESSAGE_CHARACTERS_MAX:]
        ending = "timed out" if self.status is None else f"exited with status {self.status}"
        return f"'{self.command}' {ending}" + (f": {said}" if said else "")

    def json(self) -> Any:
        try:
            return json.loads(self.output)
        except ValueError:
            raise Failure(self.reason) from None


def attempt(*words: str | Path, seconds: float = 120) -> Outcome:
    """Runs a command without a shell. It does not wait for one that a hung disk or mount keeps from dying."""
    command = [str(word) for word in words]
    environment = {**os.environ, "PATH": SEARCH_PATH, "LC_ALL": "C.UTF-8", "DEBIAN_FRONTEND": "noninteractive"}
    # A daemon that the command starts would keep a pipe open.
    with tempfile.TemporaryFile() as output, tempfile.TemporaryFile() as errors:
        try:
            process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=output, stderr=errors, env=environment, cwd="/"
            )
        except OSError as error:
            return Outcome(" ".join(command), 127, "", str(error))
        try:
            process.wait(seconds)
        except subprocess.TimeoutExpired:
            process.kill()
        output.seek(0)
        errors.seek(0)
        texts = [each.read().decode(errors="replace") for each in (output, errors)]
    return Outcome(" ".join(command), process.returncode, *texts)


def run(*words: str | Path, seconds: float = 120) -> Outcome:
    outcome = attempt(*words, seconds=seconds)
    if outcome.status != 0:
        raise Failure(outcome.reason)
    return outcome


def is_installed(program: str) -> bool:
    return shutil.which(program, path=SEARCH_PATH) is not None


def read_text(path: Path) -> str:
    """A missing file is an empty one."""
    try:
        return path.read_text(encoding="utf-8", errors="surrogateescape")
    except FileNotFoundError:
        return ""


def write_text(path: Path, text: str, mode: int = 0o600) -> None:
    """Replaces the file atomically and durably. It keeps its owner, who may be the user of a server."""
    path = path.resolve()
    path.parent.mkdir(mode=0o755, parents=True, exist_ok=True)
    descriptor, draft = tempfile.mkstemp(dir=path.parent, prefix=f".{path.name}.")
    try:
        with open(descriptor, "w", encoding="utf-8", errors="surrogateescape") as file:
            if path.exists():
                os.fchown(descriptor, path.stat().st_uid, path.stat().st_gid)
            os.fchmod(descriptor, mode)
            file.write(text)
            file.flush()
            os.fsync(descriptor)
        os.replace(draft, path)
    finally:
        Path(draft).unlink(missing_ok=True)
    directory = os.open(path.parent, os.O_RDONLY)
    try:
        os.fsync(directory)
    finally:
        os.close(directory)


def load_state() -> Json:
    """`targets` has what the playbooks have formatted here, and `mountpoints` each fsname's line in fstab."""
    path = STATE_DIR / "host.json"
    try:
        return {"targets": {}, "mountpoints": {}, **json.loads(read_text(path) or "{}")}
    except ValueError as error:
        raise Failure(f"{path} is corrupt ({error}); remove it") from None


@contextlib.contextmanager
def changed_state() -> Iterator[Json]:
    state = load_state()
    yield state
    if state != load_state():
        write_text(STATE_DIR / "host.json", json.dumps(state, indent=2) + "\n")


@dataclass(frozen=True)
class Mount:
    device: str  # MAJOR:MINOR
    root: str
    point: str
    type: str
    source: str


def unescape(field: str) -> str:
    """Decodes a field of fstab or mountinfo."""
    return re.sub(r"\\([0-7]{3})", lambda match: chr(int(match[1], 8)), field)


def fields_of(line: str) -> list[str]:
    """Of a line of fstab. A comment has none."""
    fields = line.split()
    return [unescape(field) for field in fields] if len(fields) >= 3 and not fields[0].startswith("#") else []


def mount_table() -> list[Mount]:
    found = []
    for line in read_text(Path("/proc/self/mountinfo")).splitlines():
        own, _, common = line.partition(" - ")
        fields, (kind, source) = own.split(" "), common.split(" ")[:2]
        found.append(Mount(fields[2], unescape(fields[3]), unescape(fields[4]), kind, unescape(source)))
    return found
