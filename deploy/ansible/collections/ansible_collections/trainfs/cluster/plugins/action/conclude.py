"""Ends a playbook: it fails if a host was left behind."""

from __future__ import annotations

from typing import Any

from ..module_utils.system import Failure, Json
from ..plugin_utils.actions import Action
from ..plugin_utils.report import listed

NAMES_MAX = 100


class ActionModule(Action):
    def act(self, **arguments: Any) -> Json:
        expected = set(map(str, self.plan["expected"]))
        if behind := expected - self.live_hosts():
            raise Failure(
                f"{len(behind)} of {len(expected)} hosts have failed or were unreachable: {listed(behind, NAMES_MAX)}. "
                f"{arguments['otherwise']}"
            )
        if self._task.check_mode:
            return {"changed": False}
        return {"changed": False, "msg": arguments["msg"], "_ansible_verbose_always": True}
