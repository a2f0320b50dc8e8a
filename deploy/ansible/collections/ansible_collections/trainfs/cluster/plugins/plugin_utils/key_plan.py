"""Which key goes where. The MDS hosts store all keys; they hold the authority, which can sign any key anyway."""

from __future__ import annotations

from ..module_utils.bucket_agent import AGENT
from ..module_utils.keys import DAEMON_KEYS, FILES, key_path
from ..module_utils.system import Json
from .inventory import Host
from .planning import Planner

KEYS_OF_ROLE = {"mds": set(FILES), "oss": {"server"}, "manager": {"manager"}, AGENT: {AGENT}, "client": {"client"}}


def needed_keys(host: Host) -> list[str]:
    roles = host.roles - {"client"} if host.own_key else host.roles
    return [name for name in FILES if any(name in KEYS_OF_ROLE[role] for role in roles)]


def daemon_keys(planner: Planner) -> list[str]:
    """A cluster without agents gets no key for them."""
    return [name for name in DAEMON_KEYS if name != AGENT or planner.inventory.members[AGENT]]


def planned_keys(planner: Planner, host: Host) -> list[str]:
    return [name for name in needed_keys(host) if name not in DAEMON_KEYS or name in daemon_keys(planner)]


def is_current(found: Json | None, listed: Json) -> bool:
    return found is not None and (found.get("id"), found.get("generation")) == (listed["id"], listed["generation"])


def plan_keys(planner: Planner) -> None:
    """Copies only the generation that the MDS lists as the newest, so an old key never replaces a new one."""
    if planner.cluster is None:
        for host in planner.hosts:
            present = planner.surveys[host.name]["keys"]
            if names := [name for name in planned_keys(planner, host) if name not in present]:
                planner.on_host("keys", host, f"install the keys {', '.join(names)}", names=names)
        return
    # The list can also have revoked keys of the same name.
    by_name = {key["name"]: key for key in sorted(planner.cluster["keys"], key=lambda key: key["state"] == "valid")}
    authorities = {key["authority"] for key in planner.cluster["keys"]}
    holders = {
        name: host
        for host, status in sorted(planner.statuses.items(), reverse=True)
        for name, found in status["keys"].items()
        if name in by_name and by_name[name]["state"] == "valid" and is_current(found, by_name[name])
    }
    if set(daemon_keys(planner)) - set(by_name) and not planner.is_final:
        planner.plan["again"] = True
    sources: dict[str, set[str]] = {}
    for host in planner.hosts:
        found = planner.surveys[host.name]["keys"].get("client", {})
        if host.own_key and "client" not in needed_keys(host) and found.get("name") == "client":
            path = key_path(host.fsname, "client")
            planner.notes.add(f"it still has the unrestricted key {path}; mount again, and remove that file", host.name)
        names = planned_keys(planner, host)
        names = [name for name in names if must_copy(planner, host, name, by_name, authorities, holders)]
        if names:
            planner.on_host("keys", host, f"install the keys {', '.join(names)}", names=names)
        for name in names:
            sources.setdefault(holders[name], set()).add(name)
    planner.plan["key_sources"] = [{"host": host, "names": sorted(names)} for host, names in sorted(sources.items())]


def must_copy(
    planner: Planner, host: Host, name: str, by_name: Json, authorities: set[str], holders: dict[str, str]
) -> bool:
    found, listed = planner.surveys[host.name]["keys"].get(name), by_name.get(name)
    path = key_path(host.fsname, name)
    if found == {} or (listed is None and name in DAEMON_KEYS and not planner.is_final):
        return False  # The next plan decides.
    if found and "problem" in found:
        planner.refuse(host, f"{found['problem']}; correct that, or remove the file")
        return False
    if found and (listed is None or found["id"] != listed["id"]):
        if found["authority"] not in authorities:
            planner.refuse(host, f"{path} is not a key of this file system; remove it")
        if found["authority"] not in authorities or found["name"] != name:
            return False  # The operator has given this host another key, such as a restricted one.
    if listed is not None and is_current(found, listed):
        return False
    if name not in holders:
        if listed is None or listed["state"] == "revoked":
            remedy = f"create {name} --role {'admin' if name in DAEMON_KEYS else name}"
        else:
            remedy = f"rotate {name}" + (" --expires never" if listed["state"] == "expired" else "")
        text = (
            f"no host of trainfs_mds has the current key '{name}' in {path}; copy it there, or remove that file and "
            f"run there: tfs key {remedy} -o {path} {planner.inventory.source()}"
        )
        is_needed = found is None and (name not in DAEMON_KEYS or name in host.roles)
        is_needed = is_needed and (name != "client" or "client" in host.roles)
        (planner.mistakes if is_needed else planner.notes).add(text)
    return name in holders
