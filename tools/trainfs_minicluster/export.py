"""Hands the targets of a stopped minicluster over to the systemd units; see docs/operators/growing.md.

The MDS and the OSS report their own addresses when they start. The only stored address that must change is `mgsnode`
in the target files (docs/formats/target.md). Every check comes before the first write, and an interrupted export can
be run again.
"""

from __future__ import annotations

import contextlib
import fcntl
import ipaddress
import json
import os
import re
import shlex
import socket
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any, Protocol

from .arguments import FSNAME, KEY_FILES, MDS_PORT
from .machine import NAME, Failure, read_text, replace_file, say

TARGET_FILE = "trainfs-target.toml"
DATA_PORT = 7180  # the default of trainfs-oss
# The units have their own /tmp, /var/tmp and /dev, and cannot write to the system directories. /run is in memory.
UNFIT_DIRECTORIES = ("/tmp", "/var/tmp", "/dev", "/run", "/usr", "/etc", "/boot", "/efi")


class Cluster(Protocol):
    dir: str
    nodes: dict[str, dict[str, Any]]

    def all(self, kind: str) -> list[str]: ...
    def pid(self, name: str) -> int | None: ...
    def mdts_of(self, name: str) -> list[tuple[int, str]]: ...
    def save(self) -> None: ...


@dataclass
class Unit:
    program: str
    instance: str
    settings: dict[str, object]

    def name(self) -> str:
        return f"{self.program}@{self.instance}"

    def config(self) -> str:
        # JSON spells these strings, numbers and arrays as TOML does.
        lines = [f"{key} = {json.dumps(value, ensure_ascii=False)}\n" for key, value in self.settings.items() if value]
        return f"# For {self.name()}, from trainfs-minicluster export. See trainfs.conf(5).\n{''.join(lines)}"


def checked_host(text: str) -> str:
    """Returns the host without brackets, if it is this machine and other nodes can use it."""
    host = text[1:-1] if text.startswith("[") and text.endswith("]") else text
    advice = "give --host a name or an address of this machine that other nodes can reach"
    try:
        address = ipaddress.ip_address(host)
        node_local = address.is_loopback or address.is_unspecified or address.is_link_local or address.is_multicast
    except ValueError:
        if not re.fullmatch(r"[\w-]{1,63}(\.[\w-]{1,63})*\.?", host, re.ASCII) or re.fullmatch(r"[\d.]+", host):
            raise Failure(f"'{text}' is not a host name or an IP address; {advice}, without a port") from None
        # Debian resolves a machine's own name to 127.0.1.1, so only the name itself can be judged.
        node_local = host.lower().split(".")[0] in ("localhost", "ip6-localhost")
    if node_local:
        raise Failure(f"other nodes cannot reach {text}; {advice}")
    try:
        found = socket.getaddrinfo(host, 0, type=socket.SOCK_STREAM)
    except socket.gaierror as error:
        raise Failure(f"cannot resolve {text}: {error.strerror}; {advice}") from None
    for family, _, _, _, at in found:
        with contextlib.suppress(OSError), socket.socket(family) as probe:
            probe.bind(at)
            return host
    raise Failure(f"{text} is not an address of this machine; {advice}")


def check_cluster(cluster: Cluster) -> None:
    if running := [name for name in cluster.nodes if cluster.pid(name)]:
        raise Failure(f"{running[0]} is running; first run: {NAME} down {shlex.quote(cluster.dir)}")
    if not cluster.dir.isprintable():
        raise Failure(f"a configuration file cannot name {cluster.dir!r}; rename the directory")
    for unfit in UNFIT_DIRECTORIES:
        if (cluster.dir + "/").startswith(unfit + "/"):
            raise Failure(
                f"the systemd units cannot keep data below {unfit}; "
                f"move {cluster.dir} to a durable place such as /var/lib or /srv, and export it there"
            )
    for name in cluster.all("mds")[1:]:
        if not cluster.nodes[name].get("replica"):
            raise Failure(f"{name} has not joined the cluster yet; run `{NAME} up` and `{NAME} down` once")


def directories_of(cluster: Cluster, name: str) -> list[str]:
    if cluster.nodes[name]["kind"] == "mds":
        return [directory for _, directory in cluster.mdts_of(name)]
    return [os.path.join(cluster.dir, name)]


@contextlib.contextmanager
def locked_target(directory: str) -> Iterator[None]:
    """Takes the lock that a server holds while it serves the target."""
    if not os.path.exists(os.path.join(directory, TARGET_FILE)):
        raise Failure(f"{directory} has no target; bring its disk back, or format a new one with `{NAME} replace`")
    descriptor = os.open(directory, os.O_RDONLY | os.O_DIRECTORY)
    try:
        try:
            fcntl.flock(descriptor, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            raise Failure(f"{directory} is in use; stop its server first") from None
        yield
    finally:
        os.close(descriptor)


def target_files(directories: list[str], mgs_nodes: list[str]) -> dict[str, str]:
    """Returns the new text of each target file that names the servers of MDT0."""
    files = {}
    for path in (os.path.join(directory, TARGET_FILE) for directory in directories):
        text = read_text(path) or ""
        if re.search(r"(?m)^mgs *= *true", text):
            continue
        text, count = re.subn(r"(?m)^mgsnode *= *\[.*\] *$", f"mgsnode = {json.dumps(mgs_nodes)}", text)
        if count != 1:
            raise Failure(f"{path}: cannot find the key mgsnode; write it on one line, without a comment")
        files[path] = re.sub(r"(?m)^mgsnode_learnt *= *\[.*\] *\n", "", text)
    return files


def find_keys(cluster: Cluster) -> dict[str, str]:
    """Returns the key of each role, from `up --auth` or from where the nodes look for one after `tfs auth enable`."""
    keys = {}
    for role, name in KEY_FILES.items():
        for place in (f"{role}.key", f"{role}.d/{name}", f"{role}.d/{FSNAME}.key"):
            if text := read_text(os.path.join(cluster.dir, "keys", place)):
                keys[role] = text
                break
    return keys


def plan_units(cluster: Cluster, host: str, source: str, key_paths: dict[str, str]) -> list[Unit]:
    """The first MDS moves to the standard port. The others keep theirs, at which the replicas find each other."""
    units = []
    common = {"advertise": host, "key": key_paths.get("server")}
    for name in cluster.all("mds") + cluster.all("mdt"):
        directories = directories_of(cluster, name)
        settings: dict[str, object] = {
            "target": directories if len(directories) > 1 else directories[0],
            "listen": None if name == "mds0" else f"*:{cluster.nodes[name]['port']}",
            "ost-term": cluster.nodes["mds0"].get("ost_term"),
        }
        units.append(Unit("trainfs-mds", "mdt0" if name == "mds0" else name, {**settings, **common}))
    after_mdts = MDS_PORT + len(cluster.mdts_of("mds0"))
    settings = {
        "targets": [os.path.join(cluster.dir, name) for name in cluster.all("ost")],
        "data-listen": f"*:{after_mdts}" if after_mdts > DATA_PORT else None,
    }
    units.append(Unit("trainfs-oss", "oss0", {**settings, **common}))
    if cluster.all("manager"):
        units.append(Unit("trainfs-manager", "manager", {"source": source, "key": key_paths.get("admin")}))
    return units


def export(cluster: Cluster, wanted_host: str | None, config_dir: str) -> None:
    check_cluster(cluster)
    host = checked_host(socket.gethostname() if wanted_host is None else wanted_host)
    first = f"[{host}]" if ":" in host else host
    mgs_nodes = [first] + [f"{first}:{cluster.nodes[name]['port']}" for name in cluster.all("mds")[1:]]
    source = f"{','.join(mgs_nodes)}:/{FSNAME}"
    config_dir = os.path.abspath(config_dir)
    keys = find_keys(cluster)
    key_paths = {role: os.path.join(config_dir, KEY_FILES[role]) for role in keys}
    units = plan_units(cluster, host, source, key_paths)
    configs = {os.path.join(config_dir, f"{unit.instance}.toml"): unit.config() for unit in units}
    configs |= {key_paths[role]: text for role, text in keys.items()}
    for path, text in configs.items():
        if read_text(path) not in (None, text):
            raise Failure(f"{path} exists with other contents; move it away, or use --config-dir. Nothing was changed")

    servers = cluster.all("mds") + cluster.all("mdt") + cluster.all("ost")
    directories = [directory for name in servers for directory in directories_of(cluster, name)]
    with contextlib.ExitStack() as locks:
        for directory in directories:
            locks.enter_context(locked_target(directory))
        targets = target_files(directories, mgs_nodes)
        os.makedirs(config_dir, exist_ok=True)
        for path, text in configs.items():
            replace_file(path, text, 0o600 if path in key_paths.values() else 0o644)
            say(f"wrote {path}")
        # From here on `up` refuses. Its MDS would report a loopback address to the other replicas.
        cluster.nodes["mds0"]["exported"] = config_dir
        cluster.save()
        for path, text in targets.items():
            replace_file(path, text)

    say(f"The data stays in {cluster.dir}. To start the servers and to mount:")
    say(f"  systemctl enable --now {' '.join(unit.name() for unit in units)}")
    mounts = [cluster.nodes[name]["mount"] for name in cluster.all("client")]
    say(f"  mount -t trainfs {shlex.quote(source)} {shlex.quote(mounts[0] if mounts else '/mnt/trainfs')}")
    for name in cluster.all("agent"):  # Its unit has another user, who needs a copy of the credentials.
        say(f"{name} was not exported, and reads of released files wait until an agent runs.")
        say(
            f"  Run one as a service, with the buckets of {cluster.nodes[name]['config']}; see trainfs-bucket-agent(8)."
        )
    if not keys:
        say("The file system has no keys, and its servers will listen on all addresses. See tfs-auth(1).")
