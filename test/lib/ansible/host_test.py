"""The parts of deploy/ansible that work on a host, and the choice of packages."""

import tempfile
import tomllib
import unittest
from pathlib import Path
from unittest import mock

from plugins.module_utils import cluster, disks, mounts, system, waiting
from plugins.plugin_utils.inventory import Host
from plugins.plugin_utils.package_files import installation
from plugins.plugin_utils.variables import settings_of, toml_text


class HostTest(unittest.TestCase):
    def setUp(self):
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for module in (system, cluster):
            self.enterContext(mock.patch.object(module, "STATE_DIR", self.work))
        self.enterContext(mock.patch.object(cluster, "NEXT_INDEX_FILE", self.work / "next"))

    def test_only_one_run_gets_an_index(self):
        granted = [cluster.reserve_indexes(*each) for each in ((0, 4), (3, 6), (0, 2), (6, 7))]
        self.assertEqual((granted, cluster.next_index()), ([True, False, False, True], 7))

    def test_only_our_own_unfinished_format_is_repeated(self):
        disk = self.work / "ost"
        disk.mkdir()
        (disk / "trainfs-target.toml.new").touch()
        for done, wanted in ((None, "unusable"), (False, "interrupted"), (True, "unusable")):
            with system.changed_state() as state:
                state["targets"] = {} if done is None else {"OST0003": {"disk": str(disk), "done": done}}
            self.assertEqual(disks.inspect(str(disk))["state"], wanted)
        with self.assertRaisesRegex(system.Failure, "it was not formatted"):
            disks.format_disk(disks.inspect(str(disk)), "ost", 4, "fs", [])

    def test_fstab_keeps_other_lines(self):
        others = "# a /mnt/t trainfs\n/dev/a /mnt/t2 xfs defaults 0 0\n"
        self.assertEqual(mounts.with_line(others.strip(), "/mnt/t", "new"), others + "new\n")
        self.assertEqual(mounts.with_line("a:/t\t/mnt/t/ trainfs ro\n" + others, "/mnt/t", "new"), "new\n" + others)
        self.assertEqual(mounts.with_line(others + "a:/t /mnt/t trainfs ro\n", "/mnt/t", ""), others)

    def test_settings_stay_text(self):
        settings = {"alert-command": 'a "b"\n\\ \x7f \U0001f600 x = 1', "n": 3, "on": True, "l": [{"a b": ["c"]}]}
        self.assertEqual(tomllib.loads(toml_text(settings_of("manager")(settings))), settings)
        with self.assertRaises(ValueError):
            settings_of("manager")({"a = 1\nb": 2})

    def test_a_server_stops_only_if_its_chains_are_complete(self):
        states = {0: "serving", 1: "serving", 2: "syncing"}
        chain = {"chain": "3-1", "copies": 3, "members": [{"ost": ost, "state": it} for ost, it in states.items()]}
        self.assertEqual([ost for ost in range(4) if waiting.chains_at_risk([chain], [ost])], [0, 1])
        self.assertEqual([ost for ost in range(4) if waiting.chains_catching_up([chain], [ost])], [2])
        chain["members"].append({"ost": 3, "state": "serving"})
        self.assertFalse(waiting.chains_at_risk([chain], [0]) + waiting.chains_catching_up([chain], [2]))

    def test_packages(self):
        for name in ("tools", "client", "server"):
            (self.work / f"trainfs-{name}_2+deb12_amd64.deb").touch()
        host = Host("c", {"client"}, packages=str(self.work))
        bare = {"system": "X", "debian": "12", "architecture": "amd64", "versions": {}, "programs": [], "newer": False}
        self.assertEqual(list(installation(host, bare, False)["versions"]), ["trainfs-tools", "trainfs-client"])
        self.assertIn("install the tarball", installation(host, {**bare, "debian": ""}, False))
        self.assertIn("this is Debian 13", installation(host, {**bare, "debian": "13"}, False))
        old = {**bare, "versions": {"trainfs-tools": "1", "trainfs-client": "1"}}
        old["programs"] = list(old["versions"])
        self.assertIsNone(installation(host, old, False))
        self.assertEqual(len(installation(host, old, True)["files"]), 2)
        host.roles.add("manager")
        self.assertIn("run upgrade.yml first", installation(host, old, False))
