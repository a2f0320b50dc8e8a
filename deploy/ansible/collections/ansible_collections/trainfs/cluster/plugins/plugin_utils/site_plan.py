"""The plan of site.yml, which creates, grows and reconfigures a cluster."""

from __future__ import annotations

from ..module_utils.bucket_agent import AGENT, LEVEL_MIN
from ..module_utils.cluster import OST_INDEX_MAX, replica_address
from ..module_utils.daemons import INSTANCES, config_of, mark, unit_of, variables_of
from ..module_utils.keys import DAEMON_KEYS
from ..module_utils.system import Json
from .disk_checks import check_disks, is_new
from .inventory import Host
from .key_plan import KEYS_OF_ROLE, daemon_keys, needed_keys, plan_keys
from .package_files import other_version
from .planning import Planner
from .report import Messages, listed
from .variables import PARITY_NODES_MIN

COPIES = 3
PARITY_LEVEL = 18


class SitePlanner(Planner):
    def make(self) -> Json:
        self.check_hosts()
        check_disks(self)
        self.plan_packages(upgrade=False)
        if self.cluster is None:
            self.plan_beginning()
        else:
            self.check_replicas(self.cluster)
        self.check_buckets([])
        self.on_admin("prepare", key_names=daemon_keys(self))
        plan_keys(self)
        indexes = self.plan_indexes()
        restarts: list[tuple[Host, str]] = []
        for host in self.hosts:
            self.plan_firewall(host)
            restarts += self.plan_daemons(host, indexes.get(host.name, {}))
            self.plan_mount(host)
        self.plan_restarts(restarts, reconfigure=True)
        self.plan_completion(indexes)
        self.plan_parity()
        self.on_admin("verify", until="healthy")
        return self.finish()

    def disks(self, host: Host, kind: str) -> list[Json]:
        return list(self.surveys[host.name]["disks"].get(kind, []))

    def check_hosts(self) -> None:
        nodes: dict[str, list[str]] = {}
        for host in self.hosts:
            survey = self.surveys[host.name]
            for address in survey["unresolved"]:
                self.refuse(host, f"it cannot resolve {address}; add that name to DNS, or set trainfs_address")
            for kind, found in survey["daemons"].items():
                is_complete = all(host.disks.values()) and (kind != AGENT or host.buckets)
                if found["problem"] and not host.invalid and is_complete:
                    self.mistakes.add(f"{variables_of(kind)}: {found['problem']}", host.name)
                if found["of_another"] and kind in host.roles:
                    self.mistakes.add(
                        f"{config_of(unit_of(kind))} belongs to another file system; a host has one {kind}", host.name
                    )
                elif found["foreign"] and kind in host.roles:
                    self.mistakes.add(
                        f"{config_of(unit_of(kind))} was written by hand; copy its settings to the inventory, and "
                        f"then add this line to it: {mark(host.fsname)}",
                        host.name,
                    )
            if problem := survey["mount"].get("problem"):
                self.refuse(host, problem)
            if problem := survey["mount"].get("options_problem"):
                self.mistakes.add(f"trainfs_mount_options: {problem}", host.name)
            if version := other_version(host, survey["packages"]):
                self.notes.add(f"it keeps its version; upgrade.yml installs {version}", host.name)
            if "oss" in host.roles:
                nodes.setdefault(self.node_name(host), []).append(host.name)
        for node, names in nodes.items():
            if len(names) > 1:
                self.mistakes.add(f"these hosts all call themselves {node}, so they would count as one node", *names)
        if 0 < len(self.inventory.members["oss"]) < COPIES:
            self.notes.add(f"with fewer than {COPIES} hosts in trainfs_oss, files have fewer than {COPIES} copies")

    def check_replicas(self, cluster: Json) -> None:
        named = {replica_address(each) for host in self.inventory.with_role("mds") for each in host.address[:1]}
        for address in {each["address"] for each in cluster["replicas"]} - named:
            self.mistakes.add(
                f"{address} is a replica of the metadata, but no host of trainfs_mds has that address; list the host "
                "until retire.yml has removed it, or correct its trainfs_address"
            )

    def plan_beginning(self) -> None:
        """No file system responds. It may be down, or it may not exist."""
        candidates = [host for host in self.hosts if "mds" in host.roles and self.disks(host, "mds")]
        intact = [host for host in candidates if self.disks(host, "mds")[0]["state"] == "target"]
        with_key = [host for host in intact if "admin" in self.surveys[host.name]["keys"]]
        self.plan["again"] = True
        if self.is_final:
            self.mistakes.add(f"the file system does not respond ({self.why_no_cluster()})")
        elif with_key:
            self.plan["admin"] = with_key[0].name
            for host in intact:
                if unit_of("mds") not in self.surveys[host.name]["units"]:
                    self.on_host("begin", host, "start the MDS", create=False)
        elif candidates and (founder := self.choose_founder(candidates)):
            self.plan["admin"] = founder.name
            self.on_host("begin", founder, f"create the file system on {founder.mdt}", create=True)
            installing = map(self.inventory.host, self.plan["host_steps"].get("install", ()))
            self.plan["recheck"] = any(host.has_own_settings for host in installing)
        elif not self.mistakes:
            self.mistakes.add(f"the file system does not respond ({self.why_no_cluster()})")

    def choose_founder(self, candidates: list[Host]) -> Host | None:
        """A file system is created only if every server has been seen, and no host has a trace of one."""
        resuming = [host for host in candidates if self.is_interrupted_founder(host)]
        traces = Messages()
        for host in self.hosts:
            if trace := self.trace_of_file_system(host, host in resuming):
                traces.add(trace, host.name)
        unseen = (self.inventory.members["mds"] | self.inventory.members["oss"]) - set(self.surveys)
        if traces:
            self.mistakes.add(
                f"a file system exists ({'; '.join(traces.lines())}), but it does not respond "
                f"({self.why_no_cluster()}). No new one is created; see docs/operators/recover-mdt.md"
            )
        elif unseen:
            self.mistakes.add(
                f"no file system responds, and a new one is created only if all servers take part in the run; "
                f"unreachable or outside of --limit: {listed(unseen)}"
            )
        return None if traces or unseen else (resuming or candidates)[0]

    def is_interrupted_founder(self, host: Host) -> bool:
        entry = self.surveys[host.name]["formatted"].get("MDT0000", {})
        return bool(self.disks(host, "mds")[0]["state"] == "interrupted" and entry.get("fs_uuid") == "")

    def trace_of_file_system(self, host: Host, is_interrupted_founder: bool) -> str:
        survey = self.surveys[host.name]
        if any(disk.get("fsname") == host.fsname for kind in host.disks for disk in self.disks(host, kind)):
            return "has a target"
        if any(found["configured"] for found in survey["daemons"].values()) or survey["units"]:
            return "has a server"
        if any(entry["done"] or entry["fs_uuid"] for entry in survey["formatted"].values()):
            return "had a target"
        if survey["keys"] and not is_interrupted_founder:
            return "has a key"
        return "has it in fstab" if self.inventory.source() in survey["mount"]["sources"] else ""

    def plan_indexes(self) -> dict[str, dict[str, int]]:
        """Numbers the new OSTs. They are formatted only after a majority of the MDS hosts have stored the numbers."""
        new = sorted(
            (host.name, disk["name"]) for host in self.hosts for disk in self.disks(host, "oss") if is_new(disk)
        )
        free = self.cluster["free"] if self.cluster else list(range(len(new)))
        if len(free) < len(new):
            self.mistakes.add(f"there are not enough unused OST indexes up to {OST_INDEX_MAX}")
        indexes: dict[str, dict[str, int]] = {}
        for (name, disk), index in zip(new, free, strict=False):
            indexes.setdefault(name, {})[disk] = index
        given = free[: len(new)]
        stored = max((status["next_index"] for status in self.statuses.values()), default=0)
        first, end = (given[0], given[-1] + 1) if given else (stored, stored)
        self.plan["reservers"] = sorted(name for name, status in self.statuses.items() if status["next_index"] < end)
        self.on_admin("reserve", f"record that the OST indexes below {end} are taken", first=first, end=end)
        return indexes

    def plan_firewall(self, host: Host) -> None:
        """Opens ports only on request, because a site may admit the cluster's hosts by rules of its own."""
        survey = self.surveys[host.name]
        found = survey["firewall"]
        if not found or not found["closed"]:
            return
        zone, closed = found["zone"], " and ".join(found["closed"])
        if not host.firewalld_zone:
            if any(unit_of(kind) not in survey["units"] for kind in host.roles & {"mds", "oss"}):
                self.notes.add(
                    f"firewalld runs, and its zone {zone} does not open {closed}; unless other rules admit the hosts "
                    "of the cluster, set trainfs_firewalld_zone",
                    host.name,
                )
        elif found["problem"]:
            self.mistakes.add(f"trainfs_firewalld_zone: {found['problem']}", host.name)
        else:
            self.on_host("firewall", host, f"open {closed} in the zone {zone}", zone=zone, ports=found["closed"])

    def plan_daemons(self, host: Host, indexes: dict[str, int]) -> list[tuple[Host, str]]:
        """Returns the units that need a restart."""
        survey, starts, restarts = self.surveys[host.name], [], []
        for kind in (kind for kind in INSTANCES if kind in host.roles):
            found, is_running = survey["daemons"][kind], unit_of(kind) in survey["units"]
            if not is_running or not found["enabled"]:
                starts.append(kind)
            if is_running and not found["current"]:
                restarts.append((host, unit_of(kind)))
        fs_uuid = self.cluster["fs_uuid"] if self.cluster else ""
        if "mds" in host.roles and host.name not in self.plan["host_steps"].get("begin", {}):
            member = self.member(host)
            is_blank = any(map(is_new, self.disks(host, "mds")))
            join = member is None or member["role"] == "standby"
            if is_blank:
                restarts = [each for each in restarts if each[1] != unit_of("mds")]
            if is_blank or join or "mds" in starts:
                what = f"format {host.mdt} as a replica and add it" if is_blank else "start the replica"
                self.on_host("replica", host, what, join=join, fs_uuid=fs_uuid)
        starts = [kind for kind in starts if kind != "mds"]
        if starts or indexes:
            words = [f"format {disk} as OST {index}" for disk, index in indexes.items()]
            words += [f"start {unit_of(kind)}" for kind in starts]
            self.on_host("servers", host, ", ".join(words), format=indexes, start=starts, fs_uuid=fs_uuid)
        return restarts

    def plan_mount(self, host: Host) -> None:
        survey = self.surveys[host.name]
        found, words = survey["mount"], []
        # check_disks() makes sure that such an OSS has no OST left, and check_replicas() that such an MDS is no member.
        ours = [kind for kind, each in survey["daemons"].items() if each["configured"] and not each["foreign"]]
        remove = [kind for kind in reversed(INSTANCES) if kind in ours and kind not in host.roles]
        unmount = "client" not in host.roles and bool(found["point"])
        if wanted := host.mount(""):
            words += [f"write {wanted['point']} to /etc/fstab"] * (not found["in_fstab"])
            words += [f"mount {wanted['point']}"] * (not found["mounted"])
            words += [f"check that the MDS accepts {wanted['point']} again"] * bool(found["refusal"])
            words += [f"check that {wanted['point']} responds"] * bool(found["in_doubt"])
        words += [f"remove {unit_of(kind)}" for kind in remove] + [f"unmount {found['point']}"] * unmount
        dropped = {name for role in remove + ["client"] * unmount for name in KEYS_OF_ROLE[role]}
        dropped -= {name for name in DAEMON_KEYS if survey["daemons"][name]["foreign"]}
        if remove:
            self.check_removal(host, remove, sorted(dropped))
        if "mds" in remove:
            self.notes.add("its former MDT still holds the authority; erase that disk", host.name)
        if words:
            keys = sorted(dropped - set(needed_keys(host)))
            self.on_host("mount", host, ", ".join(words), remove=remove, remove_keys=keys)

    def plan_completion(self, indexes: dict[str, dict[str, int]]) -> None:
        osts = {
            host.name: [disk["index"] for disk in self.disks(host, "oss") if disk["state"] == "target"]
            + list(indexes.get(host.name, {}).values())
            for host in self.hosts
            if "oss" in host.roles
        }
        parameters = {}
        for name, wanted, level in (
            ("write-behind", self.common.write_behind, 11),
            ("queued-renames", self.common.queued_renames, 16),
            ("trash", self.common.trash, 17),
        ):
            if not self.cluster or wanted is None or (self.cluster["parameters"].get(name) or 0) == wanted:
                continue
            if self.cluster["level"] >= level:
                parameters[name] = int(wanted)
            else:
                variable = "trainfs_" + name.replace("-", "_")
                self.notes.add(f"{variable} needs feature level {level}; run site.yml again after an upgrade")
        agents = self.expected_agents()
        if parameters or self.plan["restarts"] or {"servers", "mount"} & set(self.plan["host_steps"]):
            what = ", ".join(f"set {name}={value}" for name, value in parameters.items())
            nodes_min = min(COPIES, len(self.inventory.members["oss"]))
            self.on_admin(
                "complete", what, osts_by_host=osts, nodes_min=nodes_min, parameters=parameters, agents=agents
            )

    def plan_parity(self) -> None:
        """Only a mount shows the present setting, so the step itself finds out whether anything changes."""
        code, nodes = self.common.parity, len(self.inventory.members["oss"])
        if nodes < PARITY_NODES_MIN.get(code, 0):
            self.mistakes.add(
                f"trainfs_parity: {code} needs {PARITY_NODES_MIN[code]} hosts in trainfs_oss, so that any one can be "
                f"rebuilt, but there are {nodes}"
            )
        elif code and self.cluster and self.cluster["level"] >= PARITY_LEVEL:
            self.on_admin("parity", code=code)
        elif code in PARITY_NODES_MIN and self.cluster:
            self.notes.add(f"trainfs_parity needs feature level {PARITY_LEVEL}; run site.yml again after an upgrade")

    def expected_agents(self) -> dict[str, str]:
        """The name in `tfs bucket status` of the agent of each host."""
        hosts = [host for host in self.hosts if AGENT in host.roles]
        if hosts and self.cluster and self.cluster["level"] < LEVEL_MIN:
            self.notes.add(f"bucket agents wait for feature level {LEVEL_MIN}; see trainfs_raise_level")
            return {}
        return {
            host.name: str(host.bucket_agent_config.get("name") or self.surveys[host.name]["hostname"])
            for host in hosts
        }
