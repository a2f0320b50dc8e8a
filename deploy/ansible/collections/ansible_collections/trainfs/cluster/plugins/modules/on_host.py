"""Examines or changes one host. The action plugin `host` calls it with a request from the plan."""

from __future__ import annotations

import os
import socket
from collections.abc import Callable
from pathlib import Path

from ansible.module_utils.basic import AnsibleModule

from ..module_utils import bucket_agent, daemons, disks, firewall, keys, mounts, packages
from ..module_utils.bucket_agent import AGENT
from ..module_utils.cluster import Cluster, replica_address
from ..module_utils.system import STATE_DIR, Failure, Json, changed_state, load_state, run, write_text
from ..module_utils.unpacked import unpack


def target_references(found: list[Json]) -> list[str]:
    """In the order of their indexes, so that the order in the inventory means nothing."""
    return [disks.reference(disk) for disk in sorted(found, key=lambda disk: disk["index"])]


def inspect_disks(request: Json, kind: str) -> list[Json]:
    return [disks.inspect(name, request["allow_noise"]) for name in request["disks"].get(kind, [])]


def survey(request: Json, secrets: Json) -> Json:
    if os.geteuid() != 0:
        raise Failure("the playbooks need root; log in as root, or pass --become")
    if not Path("/run/systemd/system").is_dir():
        raise Failure("the playbooks need systemd")
    found = {kind: inspect_disks(request, kind) for kind in request["disks"]}
    described = {}
    for kind in daemons.INSTANCES:
        text = None
        if kind in secrets["settings"]:
            own = found.get(kind, [])
            targets = target_references([disk for disk in own if disk["state"] == "target"])
            targets += [disk["name"] for disk in own if disk["state"] != "target"]
            text = daemons.config_text(request["fsname"], kind, secrets["settings"][kind], targets)
        described[kind] = daemons.describe(request["fsname"], kind, text, secrets["credentials"].get(kind, ""))
    units = daemons.running_units()
    return {
        "hostname": socket.gethostname(),
        "unresolved": [address for address in request["addresses"] if not resolves(address)],
        "packages": packages.describe(request["offered_version"]),
        "firewall": firewall.describe(request["firewalld_zone"], request["ports"]),
        "disks": found,
        "formatted": load_state()["targets"],
        "daemons": described,
        "units": units,
        "configured_osts": daemons.configured_osts(list(units)),
        "keys": keys.describe(request["fsname"]),
        "mount": mounts.describe(request["fsname"], request["mount"]),
    }


def resolves(address: str) -> bool:
    try:
        return bool(socket.getaddrinfo(address, None))
    except OSError:
        return False


def try_settings(request: Json, secrets: Json) -> Json:
    """Lets the programs of packages that are not installed check the settings. It changes nothing."""
    problems, wanted = {}, request["mount"]
    with unpack(request["files"]) as unpacked:
        for kind, settings in secrets["settings"].items():
            if (packages.AGENT_PACKAGE if kind == AGENT else "trainfs-server") not in request["packages"]:
                continue
            text = daemons.config_text(request["fsname"], kind, settings, request["disks"].get(kind, []))
            command = unpacked.command(f"trainfs-{kind}")
            problems[kind] = daemons.config_problem(kind, text, command, secrets["credentials"].get(kind, ""))
        if wanted and wanted["options"] and "trainfs-client" in request["packages"]:
            unpacked.command("trainfs-client")  # The mount helper runs it.
            problems["client"] = mounts.refusal(wanted["source"], wanted["options"], unpacked.command("mount.trainfs"))
    return {"problems": problems}


def install(request: Json, secrets: Json) -> Json:
    if request.get("is_tarball"):
        packages.install_tarball("".join(request["files"]), request["versions"].get("tarball", ""), request["others"])
    else:
        packages.install(request["files"], request["others"], request["versions"])
    return {}


def open_ports(request: Json, secrets: Json) -> Json:
    firewall.open_ports(request["zone"], request["ports"])
    return {}


def serve(fsname: str, kind: str, found: list[Json], secrets: Json, may_restart: bool = False) -> None:
    for disk in found:
        disks.prepare_to_serve(disk)
    text = daemons.config_text(fsname, kind, secrets["settings"][kind], target_references(found))
    daemons.serve(kind, text, may_restart, secrets["credentials"].get(kind, ""))


def begin(request: Json, secrets: Json) -> Json:
    """Starts an MDS that is down. If the plan says so, it first creates the file system."""
    (disk,) = inspect_disks(request, "mds")
    if request["create"]:
        text = daemons.config_text(request["fsname"], "mds", secrets["settings"]["mds"], ["/"])
        if problem := daemons.config_problem("mds", text):
            raise Failure(f"trainfs_mds_config: {problem}")
        if disk["state"] == "interrupted":
            for name in ("admin", "server", "client"):
                keys.key_path(request["fsname"], name).unlink(missing_ok=True)
        options = ["--mgs", "--auth"]
        usage = run("mkfs.trainfs", "--help").output
        for option, wanted in ("--write-behind", "write_behind"), ("--queued-renames", "queued_renames"):
            if request[wanted] and option in usage:
                options.append(option)
        if "--trash" in usage:
            options.append(f"--trash={request['trash']}")
        disk = disks.format_disk(disk, request["fsname"], "mdt", 0, "", options)
    serve(request["fsname"], "mds", [disk], secrets)
    return {}


def put_keys(request: Json, secrets: Json) -> Json:
    for name in request["names"]:
        write_text(keys.key_path(request["fsname"], name), secrets["keys"][name])
    if AGENT in request["names"] and AGENT in secrets["settings"]:
        bucket_agent.own_secrets()
    return {}


def replica(request: Json, secrets: Json) -> Json:
    """Makes this host a voting replica, also in place of a member whose disk is gone."""
    cluster, address = Cluster(request["source"]), replica_address(request["address"])
    (disk,) = inspect_disks(request, "mds")
    is_new = disk["state"] in ("blank", "interrupted")
    if is_new:
        for member in cluster.replicas():
            if member["address"] == address and member["active"]:
                raise Failure(f"the replica at {address} is serving, but not from {disk['name']}")
            if member["address"] == address and disk.get("is_noise"):
                raise Failure(f"{disk['name']} reads as noise, and may hold the replica at {address}")
            if member["address"] == address:
                cluster.run("mds", "remove", address)
        daemons.remove("mds")
        disk = disks.format_disk(disk, request["fsname"], "mdt", 0, request["fs_uuid"], ["--replica"])
    serve(request["fsname"], "mds", [disk], secrets)
    if is_new or request["join"]:
        cluster.run("mds", "add", address, seconds=request["wait_seconds"])
    return {}


def servers(request: Json, secrets: Json) -> Json:
    """Formats new OSTs and starts what is down. An OSS that runs gets its new OSTs in a later restart."""
    options = ["--mgsnode=" + request["source"].rpartition(":/")[0]]
    for name, index in request["format"].items():
        disk = disks.inspect(name, request["allow_noise"])
        disks.format_disk(disk, request["fsname"], "ost", index, request["fs_uuid"], options)
    for kind in request["start"]:
        serve(request["fsname"], kind, inspect_disks(request, kind), secrets)
    return {}


def restart(request: Json, secrets: Json) -> Json:
    kind = daemons.kind_of(request["unit"])
    if request["reconfigure"]:
        serve(request["fsname"], kind, inspect_disks(request, kind), secrets, may_restart=True)
    else:
        run(f"trainfs-{kind}", f"--config={daemons.config_of(request['unit'])}", "--check-config")
        try:
            daemons.restart(request["unit"])
        except Failure:
            if not request["may_fail"]:
                raise
            return {"notes": [f"{request['unit']} does not start, but all its OSTs had failed and hold no data"]}
    return {}


def mount(request: Json, secrets: Json) -> Json:
    """Also ends the roles that hold no data, if the inventory has taken them from this host."""
    for kind in request["remove"]:
        daemons.remove(kind)
    if request["mount"] is None:
        mounts.unmount(request["fsname"])
    for name in request["remove_keys"]:
        keys.key_path(request["fsname"], name).unlink(missing_ok=True)
    return {"notes": [] if request["mount"] is None else mounts.mount(request["fsname"], request["mount"])}


def clients(request: Json, secrets: Json) -> Json:
    mounts.restart_clients()
    return {"notes": mounts.record(request["fsname"], request["mount"]) if request["record"] else []}


def unmount(request: Json, secrets: Json) -> Json:
    mounts.unmount(request["fsname"])
    return {}


def retire(request: Json, secrets: Json) -> Json:
    """The disks and the packages stay as they are."""
    for kind in reversed(daemons.INSTANCES):
        daemons.remove(kind)
    for name in keys.FILES:
        keys.key_path(request["fsname"], name).unlink(missing_ok=True)
    with changed_state() as state:
        state["targets"] = {}
    for name in ["next-ost-index", "lock"] + ["host.json"] * (not state["mountpoints"]):
        (STATE_DIR / name).unlink(missing_ok=True)
    return {}


STEPS: dict[str, Callable[[Json, Json], Json]] = {
    "survey": survey,
    "try_settings": try_settings,
    "install": install,
    "firewall": open_ports,
    "begin": begin,
    "keys": put_keys,
    "replica": replica,
    "servers": servers,
    "restart": restart,
    "mount": mount,
    "clients": clients,
    "unmount": unmount,
    "retire": retire,
}


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            "step": {"required": True, "choices": list(STEPS)},
            "request": {"required": True, "type": "dict"},
            "secrets": {"required": True, "type": "dict", "no_log": True},
        },
        supports_check_mode=True,  # The action plugin then runs only steps that change nothing.
    )
    os.umask(0o022)
    try:
        module.exit_json(found=STEPS[module.params["step"]](module.params["request"], module.params["secrets"]))
    except (Failure, OSError) as error:
        module.fail_json(msg=str(error))


if __name__ == "__main__":
    main()
