"""What the action plugins share.

They read the registered results, such as tfs_survey, tfs_plan and tfs_keys, themselves. As arguments of a task, Ansible
would template these once for each host, and could log the keys.
"""

from __future__ import annotations

import multiprocessing
import os
from typing import Any

from ansible.errors import AnsibleConnectionFailure
from ansible.plugins.action import ActionBase
from ansible.utils.display import Display

from ..module_utils.system import Failure, Json
from . import run_lock
from .inventory import Inventory
from .variables import plain

SKIPPED = {"skipped": True, "skip_reason": "nothing to do"}


class Action(ActionBase):  # type: ignore[misc]
    _supports_check_mode = True

    def run(self, tmp: None = None, task_vars: Json | None = None) -> Json:
        super().run(tmp, task_vars)
        self.variables = task_vars or {}
        self.inventory = Inventory(self.variables["groups"], self.variables["hostvars"])
        try:
            return dict(self.act(**plain(self._task.args)))
        except Failure as failure:
            return {"failed": True, "msg": str(failure)}
        finally:
            self._remove_tmp_path(self._connection._shell.tmpdir)

    def act(self, **arguments: Any) -> Json:
        raise NotImplementedError

    @property
    def plan(self) -> Json:
        """Not a copy, so do not change it."""
        return dict(self.variables["tfs_plan"])

    def live_hosts(self) -> set[str]:
        """The hosts of this play that have not failed."""
        return {str(name) for name in self.variables["ansible_play_hosts"]} & self.inventory.names

    def surveys(self, names: set[str]) -> dict[str, Json]:
        results = {name: self.variables["hostvars"][name].get("tfs_survey", {}) for name in names & self.live_hosts()}
        return {name: plain(result["found"]) for name, result in results.items() if "found" in result}

    def loop_results(self, variable: str, having: str = "found") -> list[Json]:
        """By default, the items of a registered loop that have succeeded."""
        return [plain(each) for each in self.variables.get(variable, {}).get("results", ()) if having in each]

    def lock_records(self) -> dict[str, Json]:
        """What the MDS hosts stored before the hosts were examined."""
        return {each["item"]: each["found"]["record"] for each in self.loop_results("tfs_lock")}

    def describe_run(self, playbook: str) -> Json:
        main = multiprocessing.parent_process()  # Ansible runs each task in a child.
        return run_lock.describe_run((main and main.pid) or os.getpid(), playbook)

    def empty_osts(self) -> list[int]:
        """The failed OSTs on which the last check of upgrade.yml has found no data."""
        return list(plain(self.variables.get("tfs_checked", {}).get("found", {}).get("empty_osts", [])))

    def call(self, module: str, **arguments: Any) -> Json:
        try:
            result = self._execute_module(
                module_name=f"trainfs.cluster.{module}", module_args=arguments, task_vars=self.variables
            )
        except AnsibleConnectionFailure as error:
            if not self._task.delegate_to:
                raise
            # Ansible would take the host for unreachable on whose behalf the task runs.
            return {"failed": True, "msg": f"{self._task.delegate_to} is unreachable: {error}"}
        result.pop("invocation", None)
        return dict(result)


def changed(what: str, result: Json | None = None) -> Json:
    """--diff shows `what`."""
    return {**(result or {}), "changed": True, "diff": {"prepared": what + "\n"}, "msg": what}


def warn(lines: list[str]) -> None:
    for line in lines:
        Display().warning(line)
