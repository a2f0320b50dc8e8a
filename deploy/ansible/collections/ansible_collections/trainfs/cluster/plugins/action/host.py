"""Runs a step on a host. It connects only if the plan has something to do there."""

from __future__ import annotations

import os
from typing import Any

from ..module_utils.bucket_agent import AGENT
from ..module_utils.system import Failure, Json
from ..plugin_utils.actions import SKIPPED, Action, changed, warn
from ..plugin_utils.buckets import credentials_text, secrets_of
from ..plugin_utils.inventory import Host
from ..plugin_utils.package_files import installation, needed_packages, read_offer
from ..plugin_utils.variables import TRASH_SECONDS_DEFAULT, plain

SECRET_CHARACTERS_MIN = 12  # Masking a shorter value, such as "debug", would damage the results.


def texts_in(value: Any) -> list[str]:
    if isinstance(value, (dict, list)):
        return [text for each in (value.values() if isinstance(value, dict) else value) for text in texts_in(each)]
    return [value] if isinstance(value, str) else []


class ActionModule(Action):
    def act(self, **arguments: Any) -> Json:
        step, server = arguments["step"], arguments.get("server")
        name = server["host"] if server else str(self.variables["inventory_hostname"])
        if name not in self.live_hosts():
            return SKIPPED
        if step == "survey":
            return self.survey(self.inventory.host(name), arguments["purpose"])
        if name in self.plan["refusals"]:
            raise Failure(self.plan["refusals"][name])
        work: Json | None
        if server:
            may_fail = bool(server["osts"]) and set(server["osts"]) <= set(self.empty_osts())
            work = {"what": f"restart {server['unit']} on {name}", "request": {**server, "may_fail": may_fail}}
        else:
            work = plain(self.plan["host_steps"].get(step, {}).get(name))
        if work is None:
            return SKIPPED
        if self._task.check_mode:
            return changed(work["what"])
        request, keys = work["request"], {}
        if step == "install":
            request["files"] = self.upload(request["files"])
        elif step == "keys":
            keys = self.keys(request["names"])
        elif request.get("format"):
            self.require_reservation()
        result = self.call_host(self.inventory.host(name), step, request, keys)
        if result.get("failed"):
            return result
        warn([f"{name}: {note}" for note in result["found"].get("notes", ())])
        return changed(work["what"], result)

    def call_host(self, host: Host, step: str, request: Json, keys: Json) -> Json:
        source = self.inventory.source()
        common = {
            "fsname": host.fsname,
            "source": source,
            "address": "".join(host.address[:1]),
            "disks": host.disks,
            "allow_noise": host.allow_noise,
            "mount": host.mount(source),
            "write_behind": host.write_behind is not False,
            "queued_renames": host.write_behind is not False and host.queued_renames is not False,
            "trash": TRASH_SECONDS_DEFAULT if host.trash is None else host.trash,
            "wait_seconds": host.wait_seconds,
        }
        # The module masks these texts in all that it returns or logs. The address of a webhook is often a secret.
        masked = [text for text in texts_in(host.manager_config) if len(text) >= SECRET_CHARACTERS_MIN]
        masked = [text for text in masked if text not in texts_in(common) and not text.startswith("/")]
        masked = [text for text in masked if text != host.manager_config.get("name") and "manager" in host.roles]
        credentials = {}
        if AGENT in host.roles:
            credentials[AGENT] = credentials_text(host.buckets)
            masked += [text for text in secrets_of(host.buckets) if len(text) >= SECRET_CHARACTERS_MIN]
        secrets = {"settings": host.settings(source), "keys": keys, "credentials": credentials, "masked": masked}
        return self.call("on_host", step=step, request={**common, **request}, secrets=secrets)

    def survey(self, host: Host, purpose: str) -> Json:
        addresses = {each for server in self.inventory.with_role("mds") for each in server.address}
        addresses.update(host.address if "oss" in host.roles else ())
        request: Json = {"addresses": sorted(addresses), "offered_version": read_offer(host.packages).version}
        request.update(firewalld_zone=host.firewalld_zone, ports=host.ports if purpose == "site" else [])
        result = self.call_host(host, "survey", request, {})
        if purpose == "site" and host.has_own_settings and "found" in result:
            self.try_settings(host, result["found"])
        return result

    def try_settings(self, host: Host, survey: Json) -> None:
        """Adds to the survey what the programs that are not installed yet have against the settings."""
        work = installation(host, survey["packages"], upgrade=False)
        if not isinstance(work, dict) or not work["files"]:
            return
        names = needed_packages(host) if work.get("is_tarball") else list(work["versions"])
        request = {"files": self.upload(work["files"]), "packages": names}
        result = self.call_host(host, "try_settings", request, {})
        if result.get("failed"):
            warn([f"{host.name}: its settings are checked only after the installation, because {result.get('msg')}"])
            return
        for kind, problem in result["found"]["problems"].items():
            if kind == "client":
                survey["mount"]["options_problem"] = problem
            else:
                survey["daemons"][kind]["problem"] = problem

    def upload(self, files: list[str]) -> list[str]:
        directory = self._connection._shell.tmpdir or self._make_tmp_path()
        copies = [os.path.join(directory, os.path.basename(file)) for file in files]
        for file, copy in zip(files, copies, strict=True):
            self._transfer_file(file, copy)
        self._fixup_perms2([directory, *copies], execute=False)
        return copies

    def keys(self, names: list[str]) -> Json:
        texts = {name: text for each in self.loop_results("tfs_keys") for name, text in each["found"]["keys"].items()}
        if missing := [name for name in names if not texts.get(name)]:
            raise Failure(
                f"the key '{missing[0]}' could not be read from a host of trainfs_mds; run the playbook again"
            )
        return {name: texts[name] for name in names}

    def require_reservation(self) -> None:
        granted = sum(each["found"]["granted"] for each in self.loop_results("tfs_reserved"))
        total = len(self.inventory.members["mds"])
        if 2 * granted <= total:
            raise Failure(
                f"nothing was formatted, because only {granted} of {total} hosts of trainfs_mds have reserved the OST "
                "indexes. The others are unreachable, or another run has taken the indexes; run the playbook again"
            )
