"""The parts of deploy/ansible that work on a host, and the choice of packages."""

import tempfile
import tomllib
import unittest
from pathlib import Path
from unittest import mock

from plugins.module_utils import bucket_agent, cluster, daemons, disks, mounts, system, waiting
from plugins.plugin_utils.buckets import credentials_text, parse_buckets
from plugins.plugin_utils.inventory import Host
from plugins.plugin_utils.package_files import installation, read_offer
from plugins.plugin_utils.variables import parity, settings_of, toml_text

from model import BARE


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
            disks.format_disk(disks.inspect(str(disk)), "trainfs", "ost", 4, "fs", [])

    def patch(self, module, **values):
        self.enterContext(mock.patch.multiple(module, **values))

    def test_a_device_that_cannot_be_read_is_not_formatted_again(self):
        for label, status, is_repeated in (
            ("trai", disks.ABSENT_STATUS, True),
            ("othe", disks.ABSENT_STATUS, False),
            ("trai", 1, False),
            ("trai", None, False),
        ):
            probe = system.Outcome("blkid", 0, f"LABEL={label}-OST0003\nTYPE=xfs\n", "")
            self.patch(disks, attempt=mock.Mock(side_effect=[probe, system.Outcome("mount", status, "", "")]))
            if is_repeated:
                self.assertEqual(disks.inspect_device("a", "", {"OST0003": "trainfs"}), {"state": "interrupted"})
            else:
                with self.assertRaisesRegex(system.Failure, "cannot be read"):
                    disks.inspect_device("a", "", {"OST0003": "trainfs"})

    def test_a_directory_needs_its_disk(self):
        table = [system.Mount("", "/", "/", "xfs", "")]
        self.patch(disks, FSTAB=self.work / "fstab", HIDDEN_FROM_UNITS=(), mount_table=lambda: table)
        disk = self.work.resolve() / "ost"
        disk.mkdir()
        self.assertIn("on the root file system", disks.inspect(str(disk))["problem"])
        table.append(system.Mount("", "/", str(disk.parent), "xfs", ""))
        self.assertEqual(disks.inspect(str(disk))["state"], "blank")
        disks.FSTAB.write_text(f"/dev/a {disk}/ xfs nofail\n")
        self.assertIn("is not mounted", disks.inspect(str(disk))["problem"])
        table.append(system.Mount("", "/", str(disk), "xfs", ""))
        self.assertEqual(disks.inspect(str(disk))["state"], "blank")

    def test_a_configuration_names_its_file_system_and_targets(self):
        self.patch(daemons, CONFIG_DIR=self.work, attempt=mock.Mock())
        self.assertEqual(daemons.configured_osts([]), [])
        (self.work / "oss0.toml").write_text(daemons.config_text("ab", "oss", "", ["UUID=1", "UUID=2"]))
        self.assertEqual([daemons.describe(name, "oss", None)["foreign"] for name in ("ab", "a")], [False, True])
        (self.work / "trainfs-target.toml").write_text('kind = "ost"\nfsname = "ab"\nindex = 3\nuuid = "3"\n')
        (self.work / "x.toml").write_text(f"targets=[\n '{self.work}', # \"UUID=4\"]\n '{self.work}/gone',\n]\n")
        self.assertEqual(daemons.configured_osts(["trainfs-oss@x.service"]), ["1", "2", "3", ""])

    def test_each_file_system_has_its_own_mount(self):
        self.patch(mounts, FSTAB=self.work / "fstab", run=mock.Mock(), attempt=mock.Mock(), refusal=lambda *_: "")
        self.patch(mounts, mount_at=lambda point: system.Mount("", "/", point, "fuse.trainfs", ""), clients=list)
        mounts.attempt.return_value.status = 0
        for name in "ab":
            mounts.mount(name, {"source": f"s:/{name}", "point": f"/mnt/{name}", "options": []})
        self.assertEqual(mounts.describe("a", None)["sources"], ["s:/a", "s:/b"])
        mounts.unmount("b")
        self.assertEqual(mounts.describe("a", None), {"point": "/mnt/a", "sources": ["s:/a"], "replaced": False})

    def test_a_client_is_old_unless_it_says_otherwise(self):
        for outcome, program, wanted in (
            ("running", "same", False),
            ("waiting", None, False),
            ("unresponsive", None, True),
        ):
            self.patch(mounts, clients=mock.Mock(return_value=[{"outcome": outcome, "installed_program": program}]))
            self.assertEqual(mounts.describe("a", None)["replaced"], wanted)

    def test_a_missing_key_of_the_operator(self):
        host = Host("c", {"client"}, mountpoint=f"{self.work}/m", mount_options=[f"key={self.work}/alice.key"])
        self.assertIn("alice.key, which does not exist", mounts.problem_of(host.mount("s:/trainfs"), None))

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

    def test_credentials_stay_out_of_the_configuration(self):
        secrets = {"AWS_ACCESS_KEY_ID": "id", "secret_access_key": "#s=/+\n"}
        buckets = {"a.b": {"url": 's3://a/"\n[x]', **secrets}, "open": {"url": "s3://o", "anonymous": True}}
        host = Host("a", {"bucket-agent"}, buckets=parse_buckets(buckets), bucket_agent_config={"encrypt": True})
        text = host.settings("s:/trainfs")["bucket-agent"]
        own = {"url": buckets["a.b"]["url"], "credentials-file": str(bucket_agent.CREDENTIALS), "profile": "a.b"}
        self.assertEqual(tomllib.loads(text)["bucket"], {**buckets, "a.b": own})
        self.assertTrue(tomllib.loads(text)["encrypt"])
        self.assertEqual(bucket_agent.configured_buckets(text), ["a.b", "open"])
        self.assertEqual(credentials_text(host.buckets), "[a.b]\naws_access_key_id=id\naws_secret_access_key=#s=/+\n")

    def test_a_server_stops_only_if_its_chains_are_complete(self):
        states = {0: "serving", 1: "serving", 2: "syncing"}
        chain = {"chain": "3-1", "copies": 3, "members": [{"ost": ost, "state": it} for ost, it in states.items()]}
        self.assertEqual([ost for ost in range(4) if waiting.chains_at_risk([chain], [ost])], [0, 1])
        self.assertEqual([ost for ost in range(4) if waiting.chains_catching_up([chain], [ost])], [2])
        chain["members"].append({"ost": 3, "state": "serving"})
        self.assertFalse(waiting.chains_at_risk([chain], [0]) + waiting.chains_catching_up([chain], [2]))

    def test_a_server_stops_only_if_its_parity_groups_stay_readable(self):
        members = [{"ost": ost, "fragment": ost, "state": "serving"} for ost in range(6)]
        group = {"chain": "4+2-1", "copies": 3, "parity": "4+2", "state": "healthy", "members": members}
        self.assertFalse(waiting.chains_at_risk([group], [0, 1]))
        self.assertIn("would be unreadable", waiting.chains_at_risk([group], [0, 1, 2])[0])
        members[5]["state"] = "offline"
        members.append({"ost": 6, "fragment": 0, "state": "serving"})
        self.assertEqual([ost for ost in range(8) if waiting.chains_at_risk([group], [ost])], [1, 2, 3, 4])
        self.assertEqual([ost for ost in range(8) if waiting.chains_catching_up([group], [ost])], [5])
        group["state"] = "lost"
        self.assertFalse(waiting.chains_at_risk([group], [1]) + waiting.chains_catching_up([group], [5]))

    def test_only_offered_codes_are_valid(self):
        self.assertEqual([parity(each) for each in ("4+2", "6+3", "none", False)], ["4+2", "6+3", "none", "none"])
        for wrong in ("8+2", 6, True, ""):
            self.assertRaises(ValueError, parity, wrong)

    def test_packages(self):
        for name in ("tools", "client", "server"):
            (self.work / f"trainfs-{name}_2+deb12_amd64.deb").touch()
        host = Host("c", {"client"}, packages=str(self.work))
        bare = BARE
        self.assertEqual(list(installation(host, bare, False)["versions"]), ["trainfs-tools", "trainfs-client"])
        self.assertIn("needs the tarball", installation(host, {**bare, "debian": ""}, False))
        self.assertIn("this is Debian 13", installation(host, {**bare, "debian": "13"}, False))
        old = {**bare, "versions": {"trainfs-tools": "1", "trainfs-client": "1"}}
        old["programs"] = list(old["versions"])
        self.assertIsNone(installation(host, old, False))
        self.assertEqual(len(installation(host, old, True)["files"]), 2)
        host.roles.add("manager")
        self.assertIn("run upgrade.yml first", installation(host, old, False))
        host.roles = {"bucket-agent"}
        self.assertIn("its release is too old", installation(host, bare, False))
        for name in ("trainfs-bucket-agent", "libtrainfs1"):
            (self.work / f"{name}_2+deb12_amd64.deb").touch()
        read_offer.cache_clear()
        wanted = ["trainfs-tools", "trainfs-bucket-agent", "libtrainfs1"]
        self.assertEqual(list(installation(host, bare, False)["versions"]), wanted)
        self.assertEqual(list(installation(host, old, True)["versions"]), list(old["versions"]))
