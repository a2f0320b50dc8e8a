"""Who may call each method of the Mds interface, and how the other interfaces are reached."""

import errno
from dataclasses import dataclass, field

import trash_messages
from probe_client import ACCESS_DENIED, FSNAME, HELLO, Client, Verdict, describe, error_of
from probe_files import OTHER_USER, USER

CLIENT, ADMIN, SERVER = "client", "admin", "server"
ANY = (CLIENT, ADMIN, SERVER)
UNKNOWN = 1 << 40
POOL = "probed"
# The servers call these, and clients or OSSs implement them.
CALLBACK_INTERFACES = {"ClientCallback", "OssControl"}
# The schema has no type for the capabilities that these methods return.
UNTYPED_RESULTS = {
    "managerService": "ManagerService",
    "drainService": "DrainService",
    "tierService": "TierService",
    "keyService": "KeyService",
}
SCHEMA_FILES = {"activity", "cluster_config", "drain", "keys", "manager", "mds", "mdt_peer", "oss", "replica", "tiers"}
# Parameters that would do harm, for pipelined calls. Other methods get default values.
SERVICE_PARAMS = {
    "ConfigKeeper.changePool": {"pool": POOL, "change": "make"},
    "ConfigKeeper.setParameter": {"name": "copies", "value": 2},
    "ConfigKeeper.follow": {"version": UNKNOWN},
    "KeyService.encrypt": {"on": True},
    "KeyService.enable": {"force": True},
    "OstAdmin.setMaintenance": {"index": 0, "on": True},
    "MdtPeer.seeNames": {"directory": 1, "end": (1 << 63) - 1},
    "Session.readdir": {"inode": 1, "entriesMax": 100},
    **trash_messages.PEER_PARAMS,
}


@dataclass(frozen=True)
class Rule:
    roles: tuple[str, ...]
    params: dict = field(default_factory=dict)
    # For the allowed roles, if `params` would break the cluster, or take long.
    harmless: dict | None = None


def rules(victim_session: int, replica: dict, ost: dict) -> dict[str, Rule]:
    """`replica` is the ReplicaStatus of MDT0. `ost` is an OST of the cluster, whose address the registration uses."""
    session = {"fsname": FSNAME, "clientName": "probe", "callback": {}}
    registration = {
        "fsname": FSNAME,
        "index": 77,
        "uuid": "0" * 36,
        "host": ost["host"],
        "ports": ost["ports"],
        "start": 1,
    }
    member = {"id": UNKNOWN, "address": replica["self"]["address"]}
    mdt = {"fsname": FSNAME, "id": 1, "servers": [member["address"]], "status": {"index": 7, "uuid": "0" * 36}}
    admin = Rule((ADMIN,))
    return {
        "hello": Rule(ANY, HELLO),
        "status": Rule(ANY),
        "activity": Rule((CLIENT, ADMIN)),
        "quotas": Rule((CLIENT, ADMIN), {"kind": "user", "first": USER, "most": 100}),
        "openSession": Rule((CLIENT, ADMIN), {"request": session}, {"request": {**session, "fsname": "other"}}),
        "registerOst": Rule((SERVER,), {"request": registration, "control": {}}, {"control": {}}),
        "reportDiskFault": Rule((SERVER,)),
        "registerMdt": Rule((SERVER,), mdt, {}),
        "replica": Rule((SERVER,), {"fsname": FSNAME, "from": member, "to": replica["self"]["id"]}, {}),
        "peer": Rule((SERVER,), {"fsname": FSNAME}),
        "chainKeeper": Rule((SERVER,)),
        "replicas": Rule((ADMIN, SERVER)),
        "config": Rule((ADMIN, SERVER)),
        "changelog": Rule((ADMIN,), {"most": 100}),
        "changelogUsers": admin,
        "changelogPosition": admin,
        "registerChangelog": Rule((ADMIN,), {"name": "probe"}),
        "clearChangelog": Rule((ADMIN,), {"user": 1}),
        "deregisterChangelog": Rule((ADMIN,), {"user": 1}),
        "setQuota": Rule((ADMIN,), {"kind": "user", "quota": {"id": OTHER_USER, "inodes": {"hard": 1}}}),
        "setQuotaGrace": Rule((ADMIN,), {"kind": "user", "bytesSeconds": 1, "inodesSeconds": 1}),
        "addReplica": admin,
        "removeReplica": Rule((ADMIN,), {"replica": UNKNOWN}),
        "handOver": Rule((ADMIN,), {"replica": UNKNOWN}),
        "evictSession": Rule((ADMIN,), {"session": victim_session}, {"session": UNKNOWN}),
        "dumpStore": admin,
        "releaseReplaced": admin,
        "compareObjects": admin,
        "upgrade": Rule((ADMIN,), {"step": "check", "level": 1}),
        **dict.fromkeys(["checkStore", "checkObjects", "checkNames", "mendStore", "mendObjects", "mendNames"], admin),
        **dict.fromkeys(["statistics", "authStatus", "ostAdmin", *UNTYPED_RESULTS], admin),
    }


def returned_by(interfaces: dict, interface: str, method: str) -> dict[str, str]:
    """The interface of each capability in the results, by its path."""
    returns = interfaces[interface][method]["returns"]
    return {path: name or UNTYPED_RESULTS.get(method, "") for path, name in returns.items()}


def check_interfaces(schemas: dict, methods: dict[str, Rule], verdict: Verdict) -> None:
    """Every interface is probed, is a callback, or is reached only through a method that client keys may not call."""
    interfaces = schemas["interfaces"]
    files = {name.removesuffix(".capnp") for name in schemas["files"]}
    verdict.require(files == SCHEMA_FILES, f"unexpected or missing schema files: {files ^ SCHEMA_FILES}")
    unmatched = interfaces["Mds"].keys() ^ methods.keys()
    verdict.require(not unmatched, f"methods of Mds without a rule, or the reverse: {unmatched}")

    def reached_from(interface: str, method: str) -> set[str]:
        direct = set(returned_by(interfaces, interface, method).values())
        further = (reached_from(name, each) for name in direct - {""} for each in interfaces[name])
        return direct.union(*further)

    open_to_clients, guarded = {"Mds"}, set()
    for method in interfaces["Mds"].keys() & methods.keys():
        (open_to_clients if CLIENT in methods[method].roles else guarded).update(reached_from("Mds", method))
    verdict.require(open_to_clients == {"Mds", "Session"}, f"client keys reach more than is probed: {open_to_clients}")
    taken = {name for each in interfaces.values() for method in each.values() for name in method["takes"].values()}
    verdict.require(taken == CALLBACK_INTERFACES, f"unexpected callback interfaces: {taken ^ CALLBACK_INTERFACES}")
    unmatched = interfaces.keys() ^ (open_to_clients | guarded | CALLBACK_INTERFACES)
    verdict.require(not unmatched, f"interfaces that are not accounted for: {unmatched}")


def pipelined_calls(interfaces: dict, method: str) -> list[dict]:
    """Every method of every capability that the method returns."""
    names = [
        (path, f"{interface}.{each}")
        for path, interface in returned_by(interfaces, "Mds", method).items()
        for each in interfaces[interface]
    ]
    return [{"path": path.split("."), "method": name, "params": SERVICE_PARAMS.get(name, {})} for path, name in names]


def is_denial(error: int | str) -> bool:
    return error in (errno.EPERM, errno.EACCES) or (isinstance(error, str) and ACCESS_DENIED in error)


def check_pipelined(client: Client, calls: list[dict], reply: dict, verdict: Verdict) -> None:
    for call, outcome in zip(calls, reply.get("pipelined", []), strict=True):
        verdict.require("exception" in outcome, f"{client.name}: the pipelined {call['method']} ran: {outcome}")


def probe_role(client: Client, role: str, interfaces: dict, methods: dict[str, Rule], verdict: Verdict) -> None:
    """The admin key and the server key go to MDT0 only, which has all services."""
    for mdt in (0, 1) if role == CLIENT else (0,):
        mds = client.greet(mdt)
        for method, rule in methods.items():
            if role in rule.roles:
                error = error_of(
                    client.call(mds, f"Mds.{method}", rule.params if rule.harmless is None else rule.harmless)
                )
                # The probe still holds the capability of checkStore when it calls mendStore.
                refused = is_denial(error) or (isinstance(error, str) and "already running" not in error)
                verdict.require(not refused, f"{client.name}: Mds.{method} failed: {describe(error)}")
                continue
            calls = pipelined_calls(interfaces, method)
            reply = client.call(mds, f"Mds.{method}", rule.params, calls)
            error = error_of(reply)
            verdict.require(is_denial(error), f"{client.name}: Mds.{method} on MDT{mdt}: {describe(error)}")
            check_pipelined(client, calls, reply, verdict)


def probe_configuration(client: Client, role: str, interfaces: dict, verdict: Verdict) -> None:
    """Servers and admins both get a ConfigKeeper, but a server may only follow it."""
    calls = pipelined_calls(interfaces, "config")
    reply = client.call(client.greet(0), "Mds.config", {}, calls)
    for call, outcome in zip(calls, reply["pipelined"], strict=True):
        allowed = role == ADMIN or call["method"] == "ConfigKeeper.follow"
        as_expected = is_denial(error_of(outcome)) != allowed and ("results" in outcome or not allowed)
        verdict.require(as_expected, f"{client.name}: {call['method']}: {describe(error_of(outcome))}")


def probe_trash_peer(client: Client, interfaces: dict, verdict: Verdict) -> None:
    """With a server key the same calls succeed, so it is not for their parameters that they fail with other keys."""
    calls = [call for call in pipelined_calls(interfaces, "peer") if call["method"] in trash_messages.PEER_PARAMS]
    verdict.require(len(calls) == len(trash_messages.PEER_PARAMS), f"MdtPeer lacks a method of the trash: {calls}")
    reply = client.call(client.greet(0), "Mds.peer", {"fsname": FSNAME}, calls)
    for call, outcome in zip(calls, reply["pipelined"], strict=True):
        verdict.require(error_of(outcome) == 0, f"{client.name}: {call['method']}: {describe(error_of(outcome))}")


def probe_stranger(
    client: Client, ports: list[int], interfaces: dict, methods: dict[str, Rule], verdict: Verdict
) -> None:
    """Each method is the first call of a new connection."""
    for port in ports:
        for method, rule in methods.items():
            connection = client.connect(port)
            if "exception" in connection:
                verdict.require(is_denial(connection["exception"]), f"{client.name}: {connection['exception']}")
                break
            calls = pipelined_calls(interfaces, method)
            reply = client.call(connection["handle"], f"Mds.{method}", rule.params, calls)
            verdict.require("exception" in reply, f"{client.name}: Mds.{method} replied: {reply}")
            check_pipelined(client, calls, reply, verdict)
