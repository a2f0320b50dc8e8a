"""Reads, takes, checks or releases the lock of the cluster. The task delegates all but the check to each MDS host."""

from __future__ import annotations

from typing import Any

from ..module_utils.system import Json
from ..plugin_utils.actions import SKIPPED, Action
from ..plugin_utils.run_lock import require_held


class ActionModule(Action):
    def act(self, **arguments: Any) -> Json:
        step = arguments["step"]
        if step == "read":
            return self.on_mds("read_lock")
        if not self.plan["lockers"]:
            return SKIPPED
        run = self.describe_run(str(self.plan["playbook"]))
        if step == "check":
            records = [each["found"]["record"] for each in self.loop_results("tfs_locked")]
            require_held(records, len(self.inventory.members["mds"]), run["id"])
            return {"changed": False}
        if step == "release":
            return self.on_mds("replace_lock", former_ids=[run["id"]], record={**run, "released": True})
        # A host that has rebooted has no record.
        seen = self.lock_records()[str(self.variables["item"])]
        return self.on_mds("replace_lock", former_ids=["", seen.get("id", ""), run["id"]], record=run)

    def on_mds(self, step: str, **request: Any) -> Json:
        """Later steps decide whether enough hosts have responded."""
        result = self.call("on_admin", step=step, request={"source": self.inventory.source(), **request})
        return {"changed": False, "error": result.get("msg", "")} if result.get("failed") else result
