"""Queries or changes the file system from an MDS host. The action plugin `admin` calls it."""

from __future__ import annotations

from collections.abc import Callable

from ansible.module_utils.basic import AnsibleModule

from ..module_utils import keys, lock_file, waiting
from ..module_utils.cluster import Cluster, next_index, reserve_indexes
from ..module_utils.failed_osts import FailedOsts
from ..module_utils.system import Failure, Json, is_installed, read_text
from ..module_utils.waiting import Verdict

GOALS = {
    "healthy": "The file system is not healthy",
    "redundant": "The file system lacks redundancy",
    "may_stop": "The next server cannot be stopped safely",
    "is_back": "The restarted server has not caught up",
}


def status(cluster: Cluster, request: Json) -> Json:
    found = {"keys": keys.describe(cluster.fsname), "next_index": next_index(), "cluster": None, "error": ""}
    if is_installed("tfs") and cluster.key.exists():
        try:
            found["cluster"] = cluster.describe(request["seen"], request["wanted_count"])
        except Failure as failure:
            found["error"] = str(failure)
    return found


def prepare(cluster: Cluster, request: Json) -> Json:
    """Waits for a leader, and gives managers and agents their own keys, which can be rotated or revoked alone."""
    listed: list[Json] = []

    def list_keys() -> Verdict:
        listed[:] = cluster.query("key", "list")
        return Verdict([])

    waiting.wait(list_keys, request["wait_seconds"], "The metadata servers do not respond")
    missing = [name for name in request["key_names"] if not any(key["name"] == name for key in listed)]
    for name in missing:
        cluster.run("key", "create", name, "--role=admin", f"--output={keys.key_path(cluster.fsname, name)}")
    return {"changed": bool(missing), "what": ", ".join(f"create the key '{name}'" for name in missing)}


def read_keys(cluster: Cluster, request: Json) -> Json:
    return {"keys": {name: read_text(keys.key_path(cluster.fsname, name)) for name in request["names"]}}


def reserve(cluster: Cluster, request: Json) -> Json:
    return {"changed": True, "granted": reserve_indexes(request["first"], request["end"])}


def read_lock(cluster: Cluster, request: Json) -> Json:
    return {"record": lock_file.read()}


def replace_lock(cluster: Cluster, request: Json) -> Json:
    return {"record": lock_file.replace(request["former_ids"], request["record"])}


def wait(cluster: Cluster, request: Json) -> Json:
    failed = FailedOsts(cluster)
    waiting.wait(lambda: waiting.judge(cluster, request, failed), request["wait_seconds"], GOALS[request["until"]])
    if request.get("fsck"):
        failed.check_consistency()
    notes = waiting.problems(cluster.health()) if request["until"] == "redundant" else []
    notes += [f"OST {index} has failed, but no data depends on it, so the run goes on" for index in failed.empty]
    return {"notes": notes, "empty_osts": failed.empty}


def complete(cluster: Cluster, request: Json) -> Json:
    """Waits for the OSTs and agents, which `tfs health` does not know until they register. Sets the parameters."""

    def look() -> Verdict:
        osts = cluster.osts()
        active = {ost["index"] for ost in osts if ost["active"]}
        obstacles = [f"OST {index} is not in contact with the MDS" for index in request["osts"] if index not in active]
        if len({ost["node"] for ost in osts}) < request["nodes_min"]:
            obstacles.append(f"fewer than {request['nodes_min']} nodes have OSTs, so files would get too few copies")
        return Verdict(obstacles + (waiting.problems(cluster.health()) if obstacles else []))

    def look_for_agents() -> Verdict:
        names = {agent["name"].rpartition(":")[0] for bucket in cluster.buckets() for agent in bucket["agents"]}
        absent = [host for host, name in request["agents"].items() if name not in names]
        return Verdict([f"the agent of {host} is not in contact with the MDS; read its journal" for host in absent])

    waiting.wait(look, request["wait_seconds"], "Not all OSTs serve")
    if request["agents"]:
        waiting.wait(look_for_agents, request["wait_seconds"], "Not all bucket agents serve")
    for name, value in request["parameters"].items():
        cluster.run("set_param", f"{name}={value}")
    return {"changed": bool(request["parameters"])}


def parity(cluster: Cluster, request: Json) -> Json:
    code = request["code"]
    words = cluster.run_on_root("ro", "getstripe", "--parity").output.split()
    if code == next((word for word in reversed(words) if "+" in word), "none"):
        return {}
    cluster.run_on_root("rw", "setstripe", "--parity", code)
    return {"changed": True, "what": f"set the parity of the root directory to {code}"}


def level(cluster: Cluster, request: Json) -> Json:
    before = cluster.query("upgrade", "--status")
    if before["level"] >= before["highest_level"]:
        return {}
    if request["raises"]:
        cluster.run("upgrade", *["--allow-down-osts"] * bool(request["empty_osts"]), seconds=request["wait_seconds"])
        return {"changed": True}
    notes = [f"{each['name']}: {each['reason']}" for each in before["blockers"][: waiting.OBSTACLES_SHOWN_MAX]]
    notes.append(
        f"the feature level stays at {before['level']}; when you need no rollback, run upgrade.yml with "
        f"-e trainfs_raise_level=true for level {before['highest_level']}"
    )
    return {"notes": notes}


def withdraw(cluster: Cluster, request: Json) -> Json:
    """Takes OSTs and replicas out of the file system."""
    if osts := [str(index) for index in request["osts"]]:
        drain = cluster.attempt("ost", "drain", *osts, seconds=request["wait_seconds"])
        if drain.status is None:
            raise Failure(f"The drain goes on in the background; run the playbook again later. {drain.errors}")
        if drain.status != 0:
            raise Failure(drain.reason)
        cluster.run("ost", "remove", *osts, seconds=86400)
    for address in request["replicas"]:
        # The drain can have taken hours.
        wait(cluster, {**request, "until": "redundant", "except_replicas": request["replicas"]})
        cluster.run("mds", "remove", address)
    return {"changed": True}


STEPS: dict[str, Callable[[Cluster, Json], Json]] = {
    "status": status,
    "prepare": prepare,
    "read_keys": read_keys,
    "reserve": reserve,
    "read_lock": read_lock,
    "replace_lock": replace_lock,
    "wait": wait,
    "complete": complete,
    "parity": parity,
    "level": level,
    "withdraw": withdraw,
}


def main() -> None:
    module = AnsibleModule(
        argument_spec={
            "step": {"required": True, "choices": list(STEPS)},
            "request": {"required": True, "type": "dict"},
        },
        supports_check_mode=True,  # The action plugin then only reads the status and the lock.
    )
    request = module.params["request"]
    try:
        module.exit_json(found=STEPS[module.params["step"]](Cluster(request["source"]), request))
    except (Failure, OSError) as error:
        module.fail_json(msg=str(error))


if __name__ == "__main__":
    main()
