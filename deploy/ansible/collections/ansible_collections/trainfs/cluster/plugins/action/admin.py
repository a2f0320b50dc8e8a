"""Runs a step that needs the admin key. The task delegates it to an MDS host."""

from __future__ import annotations

from typing import Any

from ..module_utils.system import Json
from ..plugin_utils.actions import SKIPPED, Action, changed, warn
from ..plugin_utils.disk_checks import is_new
from ..plugin_utils.upgrade_plan import require_all_upgraded
from ..plugin_utils.variables import plain

WAITS = ("precheck", "verify", "may_stop", "is_back")
ON_EACH_MDS = ("status", "reserve", "read_keys")  # Later steps decide whether enough hosts have responded.


class ActionModule(Action):
    def act(self, **arguments: Any) -> Json:
        step = arguments.pop("step")
        work = self.work_of(step, arguments)
        if work is None:
            return SKIPPED
        if self._task.check_mode and step != "status":
            return changed(work["what"]) if work["what"] else SKIPPED
        common = self.inventory.common
        request = {"source": self.inventory.source(), "wait_seconds": common.wait_seconds, **work["request"]}
        result = self.call("on_admin", step="wait" if step in WAITS else step, request=request)
        if result.get("failed") and step in ON_EACH_MDS:
            return {"changed": False, "error": result.get("msg", "")}
        found = result.get("found", {})
        warn(found.get("notes", []))
        return changed(work["what"] or found["what"], result) if found.get("changed") else result

    def work_of(self, step: str, arguments: Json) -> Json | None:
        if step == "status":
            surveys = self.surveys(self.inventory.members["oss"]).values()
            disks = [disk for survey in surveys for disk in survey["disks"]["oss"]]
            fsname = self.inventory.common.fsname
            seen = [disk["index"] for disk in disks if (disk.get("kind"), disk.get("fsname")) == ("ost", fsname)]
            return {"what": "", "request": {"seen": seen, "wanted_count": sum(map(is_new, disks))}}
        if step == "read_keys":
            return {"what": "", "request": arguments}
        if server := arguments.get("server"):
            is_due = server["is_guarded"] and server["host"] in self.live_hosts()
            osts = sorted(set(server["osts"]) - set(self.empty_osts()))
            return {"what": "", "request": {"until": step, "osts": osts}} if is_due else None
        work: Json | None = plain(self.plan["admin_steps"].get(step))
        if work and step == "level" and work["request"]["raises"]:
            require_all_upgraded(self.inventory.names, self.live_hosts())
            work["request"]["empty_osts"] = self.empty_osts()
        if work and step == "complete":
            by_host, live = work["request"].pop("osts_by_host"), self.live_hosts()
            work["request"]["osts"] = [index for host in live & set(by_host) for index in by_host[host]]
            work["request"]["agents"] = {host: it for host, it in work["request"]["agents"].items() if host in live}
        return work
