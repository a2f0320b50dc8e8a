"""Names all mistakes, or else returns the plan of a playbook."""

from __future__ import annotations

from typing import Any

from ..module_utils.system import Failure, Json
from ..plugin_utils.actions import Action, warn
from ..plugin_utils.planning import Observations
from ..plugin_utils.retire_plan import RetirePlanner
from ..plugin_utils.site_plan import SitePlanner
from ..plugin_utils.upgrade_plan import UpgradePlanner

PLANNERS: dict[str, type[SitePlanner | UpgradePlanner | RetirePlanner]] = {
    "site": SitePlanner,
    "upgrade": UpgradePlanner,
    "retire": RetirePlanner,
}


class ActionModule(Action):
    def act(self, **arguments: Any) -> Json:
        purpose, is_final = arguments["purpose"], arguments["final"]
        statuses = {each["item"]: each["found"] for each in self.loop_results("tfs_status")}
        errors = {each["item"]: each["error"] for each in self.loop_results("tfs_status", "error")}
        observations = Observations(self.surveys(self.inventory.names), statuses, errors, is_final)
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
        if planner.mistakes:
            outcome = "The run has stopped before its main steps" if is_final else "Nothing has been changed"
            raise Failure(f"{outcome}, because:" + "".join(f"\n  * {line}" for line in planner.mistakes.lines()))
        plan["again"] = plan["again"] and not self._task.check_mode
        if not plan["again"]:
            warn(planner.notes.lines())
        # A condition on the whole plan would make Ansible walk it once for each host.
        return {**plan, "changed": False, "expected": sorted(expected), "ansible_facts": {"tfs_again": plan["again"]}}
