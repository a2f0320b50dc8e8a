"""Names all mistakes, or else returns the plan of a playbook."""

from __future__ import annotations

from typing import Any

from ..module_utils.system import Failure, Json
from ..plugin_utils import run_lock
from ..plugin_utils.actions import Action, warn
from ..plugin_utils.planning import Observations, Planner
from ..plugin_utils.retire_plan import RetirePlanner
from ..plugin_utils.site_plan import SitePlanner
from ..plugin_utils.upgrade_plan import UpgradePlanner

PLANNERS: dict[str, type[SitePlanner | UpgradePlanner | RetirePlanner]] = {
    "site": SitePlanner,
    "upgrade": UpgradePlanner,
    "retire": RetirePlanner,
}
OUTCOMES = {
    "first": "Nothing has been changed",
    "installed": "The packages are installed, but no disk has been formatted",
    "final": "The run has stopped before its main steps",
}


class ActionModule(Action):
    def act(self, **arguments: Any) -> Json:
        purpose, stage = arguments["purpose"], arguments["stage"]
        statuses = {each["item"]: each["found"] for each in self.loop_results("tfs_status")}
        errors = {each["item"]: each["error"] for each in self.loop_results("tfs_status", "error")}
        observations = Observations(self.surveys(self.inventory.names), statuses, errors, stage == "final")
        planner = PLANNERS[purpose](self.inventory, observations)
        plan = planner.make()
        expected = {str(name) for name in self.variables["ansible_play_hosts_all"]} & self.inventory.names
        if purpose == "retire":
            leaving = set(self.inventory.common.retire) & self.inventory.names
            if leaving - expected:
                planner.mistakes.add(
                    "it is outside of --limit, or trainfs_retire was not given with -e", *(leaving - expected)
                )
            expected = leaving
        self.plan_lock(planner, f"{purpose}.yml")
        if planner.mistakes:
            lines = "".join(f"\n  * {line}" for line in planner.mistakes.lines())
            raise Failure(f"{OUTCOMES[stage]}, because:{lines}")
        plan["again"] = plan["again"] and not self._task.check_mode
        if not plan["again"]:
            warn(planner.notes.lines())
        # A condition on the whole plan would make Ansible walk it once for each host.
        facts = {"tfs_again": plan["again"], "tfs_recheck": plan["recheck"]}
        return {**plan, "changed": False, "expected": sorted(expected), "ansible_facts": facts}

    def plan_lock(self, planner: Planner, playbook: str) -> None:
        records, own_id = self.lock_records(), self.describe_run(playbook)["id"]
        servers = {host.name for host in planner.hosts if host.is_server}
        is_held = any(each.get("id") == own_id and not each["released"] for each in records.values())
        is_needed = is_held or run_lock.changes_servers(planner.plan, servers)
        if is_needed:
            total = len(self.inventory.members["mds"])
            for line in run_lock.obstacles(records, total, own_id, planner.common.unlock):
                (planner.notes if self._task.check_mode else planner.mistakes).add(line)
        lockers = sorted(records) if is_needed and not self._task.check_mode else []
        planner.plan.update(playbook=playbook, lockers=lockers)
