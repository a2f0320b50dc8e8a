"""Tries the keys that the servers accept: first what a key may not do, and then what it may."""

import errno
import os
from collections.abc import Callable
from functools import partial

import bulk_probes
import mds_probes
from bulk_probes import BulkProbes, probe_foreign_session
from claim_probes import ROOT_INODE, Claims, probe_resumption
from mds_probes import ADMIN, CLIENT, SERVER
from probe_client import ROOT_IDENTITY, Client, describe, error_of, wait_for
from probe_files import MDTS, OTHER_USER, May, Place, rights
from probe_run import ALL_MARKERS, MOUNTING_KEYS, Run
from session_probes import PROBES, UNRESTRICTED, Probe, Target

# ENOLCK: a batched change without a hold. ENODATA: a hidden attribute.
REFUSALS = (errno.EACCES, errno.EPERM, errno.EROFS, errno.ESTALE, errno.ENOLCK, errno.ENODATA)


class KeyProbes:
    """A client or admin key, with a session on each MDT."""

    def __init__(self, run: Run, key: str) -> None:
        self.run = run
        self.key = key
        self.client = run.client(key).mount()
        self.own = run.files.own[key]
        self.bulk = BulkProbes(self.client, self.own, run.objects, run.verdict)

    def attempt(self, probe: Probe, place: Place) -> tuple[int | str, str]:
        target = Target(self.client.session_for(place.directory), place, self.own, self.run.layout)
        error = error_of(probe.run(target))
        what = f"{probe.covers} {probe.variant} in {place.path.relative_to(self.run.files.mount)}"
        self.run.require_no_markers(self.client, f"from {what}")
        return error, f"{self.key}: {what}: {describe(error)}"

    def forbidden(self, place: Place) -> None:
        allowed = rights(self.key, place.kind)
        for probe in (probe for probe in PROBES if probe.needs not in allowed):
            # The refusal of these does not depend on the place.
            if probe.needs == May.ADMINISTER and place not in self.own:
                continue
            error, what = self.attempt(probe, place)
            self.run.verdict.require(error in REFUSALS or (probe.quiet and error == 0), f"{what}, not a refusal")
            if self.key == "directory":
                expected, _ = self.attempt(probe, place.missing())
                self.run.verdict.require(error == expected, f"{what}, but {describe(expected)} for a missing inode")

    def allowed(self, place: Place, with_changes: bool) -> None:
        allowed = rights(self.key, place.kind)
        self.bulk.allowed(place, with_changes)
        self.run.require_no_markers(self.client, f"from the objects of {place.path}")
        for probe in PROBES:
            if probe.needs in allowed and (with_changes or not probe.changes):
                error, what = self.attempt(probe, place)
                self.run.verdict.require(error in (0, *probe.tolerated), f"{what}, but it is allowed")

    def other_identities(self) -> None:
        """The other probes claim to be root."""
        files = self.run.files
        if self.key == "user":
            self.client.identity = {"uid": OTHER_USER, "gid": OTHER_USER}
            self.forbidden(files.of_kind("other-user", 0))
            self.forbidden(files.of_kind("sticky", 1))
            self.client.call(
                self.client.sessions[0].mds, "Mds.quotas", {"kind": "user", "first": OTHER_USER, "most": 1}
            )
        if self.key == "squash":
            self.client.identity = {"uid": OTHER_USER + 1, "gid": 0, "groups": [0]}
            self.forbidden(files.of_kind("in-0770", 0))
        self.client.identity = ROOT_IDENTITY

    def ways_out(self) -> None:
        """Of the directory to which the key is limited."""
        files, require = self.run.files, self.run.verdict.require
        top, session = files.inside.stat().st_ino, self.client.sessions[0]
        symlink = session.results("lookup", parent=top, name="symlink-out")["node"]["attributes"]["inode"]
        for parent, name in [(top, ".."), (top, "../outside"), (top, "/"), (symlink, "0"), (ROOT_INODE, "outside")]:
            found = session.call("lookup", parent=parent, name=name)["results"]
            require(found["error"] != 0 or found["node"]["attributes"]["inode"] == top, f"'{name}' leads out")
        for method in ("getattr", "readdir", "listxattr"):
            require(error_of(session.call(method, inode=ROOT_INODE)) == errno.ESTALE, f"{method} reaches the root")
        for mdt in MDTS:
            outside = files.of_kind("outside", mdt)
            inode = (outside.path / outside.name("was-inside")).stat().st_ino
            error = error_of(self.client.session_for(inode).call("getattr", inode=inode))
            require(error == errno.ESTALE, f"getattr of a file whose name inside is gone: {describe(error)}")
            inode = (files.inside / f"hard-link-{mdt}").stat().st_ino
            self.client.session_for(inode).results("getattr", inode=inode)
            for root in (0, ROOT_INODE, top, outside.directory):
                self.client.session_for(inode).call("names", inode=inode, root=root)

    def after_losing_access(self) -> None:
        """A place that the key has used is moved where the key may not go. Another MDT learns that within a second."""

        def is_refused(method: str, inode: int) -> bool:
            return error_of(self.client.session_for(inode).call(method, inode=inode)) in REFUSALS

        files = self.run.files
        for place in self.own:
            hidden = files.of_kind("outside" if self.key == "directory" else "below-0700", 0).path / "hidden"
            os.rename(place.path, hidden)
            for method, inode in (("readdir", place.directory), ("read", place.inodes["swap"])):
                wait_for(partial(is_refused, method, inode), f"the refusal of {method} with {self.key} after a move")
            os.rename(hidden, place.path)


def probe_client_key(run: Run, key: str) -> None:
    probes = KeyProbes(run, key)
    client = probes.client
    mds_probes.probe_role(client, CLIENT, run.interfaces, run.rules, run.verdict)
    probe_resumption(client, run.victim, run.verdict)
    for method, params in UNRESTRICTED.items():
        client.sessions[0].results(method, **params)
    run.require_no_markers(client, "from the Mds interface")
    probes.bulk.forbidden_reuse(run.victim)
    for place in [*run.files.places, *probes.own]:
        probes.forbidden(place)
        probes.bulk.forbidden(place)
        # Modes make no difference to the other keys.
        if key in ("user", "squash") or place.kind in ("own", "outside", "below-0700"):
            probes.allowed(place, with_changes=place.kind == "own" and May.CHANGE in rights(key, "own"))
    probes.other_identities()
    if key == "directory":
        probes.ways_out()
    Claims(run.files, run.admin, run.verdict).probe_running_server(client)
    run.require_no_markers(client, "with false identities and claims")
    run.require_unchanged(key)
    if key == "directory" or (key in bulk_probes.KEYS_WITH_GRANTS and os.environ["TRAINFS_FORM"] == "full"):
        probes.after_losing_access()
        run.changes()
    client.close()


def probe_server_key(run: Run) -> None:
    client = run.client(SERVER)
    mds_probes.probe_role(client, SERVER, run.interfaces, run.rules, run.verdict)
    mds_probes.probe_configuration(client, SERVER, run.interfaces, run.verdict)
    mds_probes.probe_trash_peer(client, run.interfaces, run.verdict)
    probe_resumption(client, run.victim, run.verdict)
    probe_foreign_session(client, run.victim, run.outside_object, run.verdict)
    run.require_no_markers(client, "as a server")
    client.close()
    run.require_unchanged(SERVER)


def probe_claims_after_restart(run: Run, restart_mdt0: Callable[[], None]) -> None:
    def restart() -> None:
        restart_mdt0()
        for session in (run.admin.sessions[0], run.victim):
            session.resume(reclaim={})
        wait_for(lambda: all(ost["active"] for ost in run.victim.results("map")["map"]["osts"]), "the OSTs to register")

    clients: list[Client] = [run.client(key) for key in MOUNTING_KEYS]
    for client in clients:
        client.open_session(0)
    claims = Claims(run.files, run.admin, run.verdict)
    claims.probe_restarted_server(clients, restart)
    claims.provoke_recalls(clients)
    for client in clients:
        client.command("poll")
        run.require_no_markers(client, "in a recall")
        client.close()
    changed = [name for name in run.changes() if "recalled" not in name and not name.endswith("/0")]
    run.verdict.require(not changed, f"claims after a restart changed {changed}")


def probe_admin_key(run: Run) -> None:
    """The positive control: with this key the same probes see every marker, and change each part of the snapshot."""
    probes = KeyProbes(run, ADMIN)
    for place in run.files.places:
        probes.allowed(place, with_changes=False)
    first, second = (run.files.of_kind("outside", mdt) for mdt in MDTS)
    probes.bulk.channels[0].send(bulk_probes.WRITE, run.outside_object)
    run.require_changed(f"content of {first.path}")
    probes.allowed(second, with_changes=True)
    run.require_changed(*(f"{part} of {second.path}" for part in ("attributes", "xattrs", "content")))
    run.verdict.require("grown" in run.admin.callbacks, "another client was not called when a file grew")
    mds_probes.probe_role(probes.client, ADMIN, run.interfaces, run.rules, run.verdict)
    mds_probes.probe_configuration(probes.client, ADMIN, run.interfaces, run.verdict)
    run.require_changed("quotas", "changelog users", "configuration")
    run.require_no_markers(probes.client, "as an admin")
    missed = ALL_MARKERS - run.seen_by_admin
    run.verdict.require(not missed, f"no probe can see the markers {missed}")
    probes.client.close()
