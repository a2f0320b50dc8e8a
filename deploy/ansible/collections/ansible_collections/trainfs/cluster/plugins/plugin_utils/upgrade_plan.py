"""The plan of upgrade.yml. It restarts what runs a replaced program, so a second run continues the first."""

from __future__ import annotations

from ..module_utils.system import Json
from .planning import Planner


class UpgradePlanner(Planner):
    def make(self) -> Json:
        if self.cluster is None:
            self.mistakes.add(f"the file system does not respond ({self.why_no_cluster()})")
        self.plan_packages(upgrade=True)
        units = []
        for host in self.hosts:
            survey = self.surveys[host.name]
            mount, is_installing = survey["mount"], host.name in self.plan["host_steps"].get("install", {})
            if not survey["packages"]["programs"] and not is_installing:
                self.notes.add("trainfs is not installed; site.yml installs it", host.name)
            units += [(host, unit) for unit, is_replaced in survey["units"].items() if is_replaced or is_installing]
            # The new mount helper can have options that the old one lacked.
            wanted = host.mount("")
            record = wanted is not None and mount["point"] == wanted["point"] and not mount["in_fstab"]
            if mount["replaced"] or record:
                self.on_host("clients", host, "restart the clients, and update /etc/fstab", record=record)
        self.plan_restarts(units, reconfigure=False)
        raises = self.common.raise_level and self.cluster is not None
        if self.cluster and raises and self.cluster["level"] >= self.cluster["highest_level"]:
            raises = self.plan["again"]
        has_work = bool(units or self.plan["host_steps"]) or raises
        if has_work:
            self.on_admin("precheck", until="redundant", fsck=self.common.fsck)
        self.on_admin("verify", until="redundant", fsck=self.common.fsck and bool(units))
        self.on_admin("level", "raise the feature level" if raises else "", raises=raises)
        return self.finish()
