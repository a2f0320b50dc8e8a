"""Reads the inventory, and finds the mistakes that need no look at the hosts."""

from __future__ import annotations

import difflib
import functools
import os
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from ..module_utils.bucket_agent import AGENT
from ..module_utils.cluster import MDS_PORT, bracketed
from ..module_utils.keys import key_path
from ..module_utils.mounts import key_option
from ..module_utils.system import Json
from .buckets import tables
from .report import Messages, listed
from .variables import CLUSTER_VARIABLES, VARIABLES, addresses, config_attribute, plain, toml_text

PREFIX = "trainfs_"
GROUPS = {
    "mds": "trainfs_mds",
    "oss": "trainfs_oss",
    "manager": "trainfs_managers",
    AGENT: "trainfs_bucket_agents",
    "client": "trainfs_clients",
}
METRICS_PORTS = {"mds": 7169, AGENT: 7177, "manager": 7178, "oss": 7179}  # as in the example configurations
OSS_PORT, OSS_WORKERS_MAX = 7180, 16
SIMILARITY_MIN = 0.85


@dataclass
class Host:
    """Has an attribute for each variable. One that is not set or not valid has its default."""

    name: str
    roles: set[str]
    fsname: str = "trainfs"
    write_behind: bool | None = None
    queued_renames: bool | None = None
    trash: int | None = None  # seconds
    parity: str = ""  # a code, or "none"
    wait_seconds: int = 3600
    raise_level: bool = False
    fsck: bool = True
    retire: list[str] = field(default_factory=list)
    unlock: list[str] = field(default_factory=list)
    packages: str = ""
    address: list[str] = field(default_factory=list)
    rack: str = ""
    mdt: str = ""
    osts: list[str] = field(default_factory=list)
    allow_noise: list[str] = field(default_factory=list)
    firewalld_zone: str = ""
    mountpoint: str = ""
    mount_options: list[str] = field(default_factory=list)
    metrics: bool = True
    mds_config: Json = field(default_factory=dict)
    oss_config: Json = field(default_factory=dict)
    manager_config: Json = field(default_factory=dict)
    bucket_agent_config: Json = field(default_factory=dict)
    buckets: Json = field(default_factory=dict, repr=False)
    invalid: set[str] = field(default_factory=set)

    @property
    def is_server(self) -> bool:
        return bool(self.roles - {"client"})

    @property
    def has_own_settings(self) -> bool:
        """Whether the inventory has settings for this host that only the programs can check."""
        settings = (self.mount_options if role == "client" else self.config(role) for role in self.roles)
        return any(settings) or AGENT in self.roles

    def config(self, kind: str) -> Json:
        return dict(getattr(self, config_attribute(kind)))

    @property
    def disks(self) -> dict[str, list[str]]:
        named = {"mds": [self.mdt] if self.mdt else [], "oss": self.osts}
        return {kind: names for kind, names in named.items() if kind in self.roles}

    @property
    def ports(self) -> list[str]:
        """Those that other hosts of the file system connect to, as firewalld writes them."""
        named = re.fullmatch(r"(?:\[.*\]|[^:]*):([0-9]+)", str(self.oss_config.get("data-listen", "")))
        first, workers = int(named[1]) if named else OSS_PORT, self.oss_config.get("workers")
        count = workers if isinstance(workers, int) and workers > 0 else OSS_WORKERS_MAX
        data = f"{first}-{first + count - 1}/tcp" if count > 1 else f"{first}/tcp"
        return [f"{MDS_PORT}/tcp"] * ("mds" in self.roles) + [data] * ("oss" in self.roles and first != 0)

    @property
    def own_key(self) -> str:
        """The file with which this host mounts, if it is not the one that the playbooks install."""
        named = key_option(self.mount_options)
        return named if named and os.path.normpath(named) != str(key_path(self.fsname, "client")) else ""

    def settings(self, source: str) -> dict[str, str]:
        """The configuration of each daemon of this host, except for its targets."""
        own: dict[str, Json] = {
            "mds": {"advertise": "".join(self.address[:1])},
            "oss": {"advertise": ",".join(self.address), **({"rack": self.rack} if self.rack else {})},
            "manager": {"source": source, "key": str(key_path(self.fsname, "manager"))},
            AGENT: {"source": source, "key": str(key_path(self.fsname, AGENT))},
        }
        for kind, port in METRICS_PORTS.items():
            if self.metrics:
                own[kind]["metrics-listen"] = f"*:{port}"
            own[kind].update(self.config(kind))
        texts = {kind: toml_text(values) for kind, values in own.items()}
        texts[AGENT] += "".join(f'\n[bucket."{name}"]\n{toml_text(it)}' for name, it in tables(self.buckets).items())
        return {kind: text for kind, text in texts.items() if kind in self.roles}

    def mount(self, source: str) -> Json | None:
        if "client" not in self.roles:
            return None
        options = ([f"rack={self.rack}"] if self.rack else []) + self.mount_options
        point = self.mountpoint or f"/mnt/{self.fsname}"
        return {"source": source, "point": point, "options": options, "own_key": self.own_key}


@functools.cache
def meant_name(name: str, known: tuple[str, ...]) -> str | None:
    """For a name that is not known: the name that was meant, "" if only its prefix is ours, or None if it is not."""
    is_ours = name.lower().replace("-", "_").startswith(PREFIX)
    close = difflib.get_close_matches(name.lower(), known, n=1, cutoff=0.75 if is_ours else SIMILARITY_MIN)
    return close[0] if close else "" if is_ours else None


def unknown(what: str, name: str, meant: str) -> str:
    return f"unknown {what} {name}" + (f"; did you mean {meant}?" if meant else "")


class Inventory:
    """Reads a host only when it is asked for, because Ansible needs milliseconds to collect its variables."""

    def __init__(self, groups: Mapping[str, Sequence[str]], hostvars: Mapping[str, Mapping[str, Any]]) -> None:
        self.groups, self.hostvars = groups, hostvars
        self.members = {role: {str(name) for name in groups.get(group, ())} for role, group in GROUPS.items()}
        self.names_managers = GROUPS["manager"] in groups
        if not self.names_managers:
            self.members["manager"] = self.members["mds"]
        self.names = set().union(*self.members.values())
        self.mistakes = Messages()
        self._hosts: dict[str, Host] = {}

    def host(self, name: str) -> Host:
        if name not in self._hosts:
            self._hosts[name] = self._read(name)
        return self._hosts[name]

    def with_role(self, role: str) -> list[Host]:
        return [self.host(name) for name in sorted(self.members[role])]

    @property
    def common(self) -> Host:
        """A host from which to read the variables of the whole cluster."""
        return self.host(min(self.members["mds"] or self.names)) if self.names else Host("", set())

    def source(self) -> str:
        servers = self.with_role("mds")
        return ",".join(bracketed(each) for host in servers for each in host.address) + ":/" + self.common.fsname

    def _read(self, name: str) -> Host:
        host = Host(name, {role for role, members in self.members.items() if name in members})
        variables, known = self.hostvars[name], tuple(PREFIX + each for each in VARIABLES)
        for variable in map(str, variables):
            if variable in known:
                self._set(host, variable.removeprefix(PREFIX), variables)
            elif (meant := meant_name(variable, known)) is not None:
                self.mistakes.add(unknown("variable", variable, meant), name)
        if not host.address and host.roles & {"mds", "oss"}:
            try:
                host.address = addresses(plain(variables.get("ansible_host", name)))
            except ValueError as error:
                self.mistakes.add(f"its address {error}; set trainfs_address", name)
        if host.packages:
            base = plain(variables.get("inventory_dir")) or os.getcwd()
            host.packages = os.path.normpath(os.path.join(base, os.path.expanduser(host.packages)))
        return host

    def _set(self, host: Host, attribute: str, variables: Mapping[str, Any]) -> None:
        try:
            value = plain(variables[PREFIX + attribute])
            if value is not None:
                setattr(host, attribute, VARIABLES[attribute](value))
        except Exception as error:  # Ansible has many kinds for a template or a vault that it cannot evaluate.
            host.invalid.add(attribute)
            self.mistakes.add(f"{PREFIX}{attribute} {error}", host.name)

    def check(self) -> None:
        """Reads all hosts, and adds to `mistakes`."""
        self._check_groups()
        hosts = [self.host(name) for name in sorted(self.names)]
        for host in hosts:
            self._check_disks(host)
        self._check_buckets(hosts)
        for attribute in CLUSTER_VARIABLES:
            wanted = getattr(self.common, attribute)
            if others := [host.name for host in hosts if getattr(host, attribute) != wanted]:
                self.mistakes.add(f"{PREFIX}{attribute} differs from that of {self.common.name}", *others)
        storage = self.with_role("oss")
        without_rack = [host.name for host in storage if not host.rack and "rack" not in host.invalid]
        if without_rack and any(host.rack for host in storage):
            self.mistakes.add("trainfs_rack is missing; set it on all hosts of trainfs_oss or on none", *without_rack)
        owners: dict[str, list[str]] = {}
        for host in hosts:
            for each in host.address if host.roles & {"mds", "oss"} else ():
                owners.setdefault(each, []).append(host.name)
        for each, names in owners.items():
            if len(names) > 1:
                self.mistakes.add(f"the address {each} is given more than once", *names)
            if (each == "localhost" or each == "::1" or each.startswith("127.")) and len(hosts) > 1:
                self.mistakes.add(f"other hosts cannot reach the address {each}; set trainfs_address", *names)

    def _check_groups(self) -> None:
        known = tuple(GROUPS.values())
        for group in map(str, self.groups):
            meant = None if group in known else meant_name(group, known)
            # A site can have a group such as "clients" for another purpose.
            for role, proper in GROUPS.items():
                if proper in (PREFIX + group, f"{PREFIX}{group}s") and not self.groups.get(proper):
                    meant = proper if role != "manager" or set(self.groups[group]) <= self.names else meant
            if meant is not None:
                self.mistakes.add(unknown("group", group, meant))
        for role in ("mds", "oss"):
            if not self.members[role]:
                self.mistakes.add(f"the group {GROUPS[role]} has no hosts")
        if len(self.members["mds"]) == 2:
            names = listed(self.members["mds"])
            self.mistakes.add(f"two metadata servers ({names}) are less available than one; use one, three or five")
        for name in {str(each) for each in self.groups.get("all", ())} - self.names:
            for attribute, role in (("mdt", "mds"), ("osts", "oss")):
                if PREFIX + attribute in self.hostvars[name]:
                    self.mistakes.add(f"{PREFIX}{attribute} is set, but the host is not in {GROUPS[role]}", name)

    def _check_buckets(self, hosts: list[Host]) -> None:
        urls: dict[str, dict[str, str]] = {}
        for host in hosts:
            if host.buckets and not self.members[AGENT]:
                self.mistakes.add(f"trainfs_buckets is set, but the group {GROUPS[AGENT]} has no hosts")
            if AGENT in host.roles and not host.buckets and "buckets" not in host.invalid:
                self.mistakes.add(f"trainfs_buckets is missing; hosts of {GROUPS[AGENT]} need it", host.name)
            for name, bucket in host.buckets.items() if AGENT in host.roles else ():
                urls.setdefault(name, {})[host.name] = str(bucket["url"]).removesuffix("/")
        for name, by_host in urls.items():
            if len(set(by_host.values())) > 1:
                self.mistakes.add(f"these agents do not all have the same url for the bucket {name}", *by_host)

    def _check_disks(self, host: Host) -> None:
        for attribute, role in (("mdt", "mds"), ("osts", "oss")):
            if role in host.roles and not getattr(host, attribute) and attribute not in host.invalid:
                self.mistakes.add(f"{PREFIX}{attribute} is missing; hosts of {GROUPS[role]} need it", host.name)
            if role not in host.roles and getattr(host, attribute):
                self.mistakes.add(f"{PREFIX}{attribute} is set, but the host is not in {GROUPS[role]}", host.name)
        names = [name for each in host.disks.values() for name in each]
        for name in sorted(set(names)):
            if names.count(name) > 1:
                self.mistakes.add(f"{name} is listed twice", host.name)
            for inner in (each for each in names if each.startswith(name + "/")):
                self.mistakes.add(f"{inner} is inside {name}", host.name)
