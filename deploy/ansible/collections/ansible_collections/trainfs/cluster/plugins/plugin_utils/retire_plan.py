"""The plan of retire.yml, which takes hosts out of a cluster. They need not be reachable."""

from __future__ import annotations

from ..module_utils.daemons import INSTANCES, kind_of, unit_of
from ..module_utils.system import Json
from .inventory import Host
from .key_plan import is_current
from .planning import Planner
from .report import listed

MANAGERS_MIN = 2  # one and its standby


class RetirePlanner(Planner):
    def make(self) -> Json:
        names = self.common.retire
        if not names:
            self.mistakes.add("name the host to retire: -e trainfs_retire=HOST")
        for name in set(names) - self.inventory.names:
            self.mistakes.add(f"{name} is in no group of trainfs; leave it in the inventory until it is retired")
        leaving = [self.inventory.host(name) for name in sorted(set(names) & self.inventory.names)]
        self.choose_admin(names)
        if self.cluster is None:
            self.mistakes.add(f"the file system does not respond to a host that stays ({self.why_no_cluster()})")
            return self.finish()
        osts = sorted({ost["index"] for host in leaving for ost in self.registered_osts(host)})
        replicas = [member["address"] for member in map(self.member, leaving) if member]
        self.check_storage(self.cluster, osts)
        self.check_metadata(self.cluster, replicas)
        self.check_managers(names)
        self.check_buckets(names)
        self.check_keys(self.cluster, names)
        if osts or replicas:
            words = [f"drain and remove OST {index}" for index in osts] + [f"remove {each}" for each in replicas]
            self.on_admin("precheck", until="redundant", except_replicas=replicas)
            self.on_admin("withdraw", ", ".join(words), osts=osts, replicas=replicas)
            self.on_admin("verify", until="redundant")
        for host in leaving:
            if host.name in self.surveys:
                self.plan_host(host, self.surveys[host.name])
        return self.finish()

    def plan_host(self, host: Host, survey: Json) -> None:
        self.check_removal(host, list(INSTANCES), list(survey["keys"]))
        own = [unit_of(kind) for kind in INSTANCES]
        for unit in (unit for unit in survey["units"] if unit not in own):
            self.mistakes.add(f"the playbooks do not manage {unit}; take this {kind_of(unit)} out first", host.name)
        if survey["mount"]["point"]:
            self.on_host("unmount", host, f"unmount {survey['mount']['point']}")
        if survey["keys"] or survey["formatted"] or any(each["configured"] for each in survey["daemons"].values()):
            self.on_host("retire", host, "stop the servers, and remove their configuration and the keys")

    def check_storage(self, cluster: Json, indexes: list[int]) -> None:
        if not indexes:
            return
        usable = [ost for ost in cluster["osts"] if ost["index"] in indexes or not (ost["lost"] or ost["draining"])]
        staying = [ost for ost in usable if ost["index"] not in indexes and ost["active"]]
        for place in ("node", "rack"):
            needed = min(cluster["parameters"].get("copies") or 1, len({ost[place] for ost in usable}))
            left = len({ost[place] for ost in staying})
            if left < needed:
                self.mistakes.add(
                    f"redundancy would fall: the copies are on {needed} {place}s, and {left} would be left with OSTs "
                    "that are up; first add a replacement with site.yml"
                )
                return

    def check_metadata(self, cluster: Json, addresses: list[str]) -> None:
        voters = [each["address"] for each in cluster["replicas"] if each["role"] != "standby"]
        left = len(set(voters) - set(addresses))
        if left == 0 or (left - 1) // 2 < (len(voters) - 1) // 2:
            self.mistakes.add(
                f"redundancy would fall: {left} of {len(voters)} replicas of the metadata would be left; first add a "
                "replacement with site.yml"
            )

    def check_managers(self, names: list[str]) -> None:
        managers = self.inventory.members["manager"]
        if len(managers - set(names)) < min(MANAGERS_MIN, len(managers)):
            self.mistakes.add(
                f"redundancy would fall: {listed(managers & set(names))} runs one of {len(managers)} managers; first "
                "add a replacement with site.yml"
            )

    def check_keys(self, cluster: Json, names: list[str]) -> None:
        for key in (key for key in cluster["keys"] if key["state"] == "valid"):
            holders = {host for host, each in self.statuses.items() if is_current(each["keys"].get(key["name"]), key)}
            if holders and holders <= set(names):
                self.mistakes.add(f"only this host has the current key '{key['name']}'; run site.yml first", *holders)
