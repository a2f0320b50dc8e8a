"""The plans of site.yml, upgrade.yml and retire.yml."""

import unittest

from plugins.module_utils.system import Failure
from plugins.plugin_utils.retire_plan import RetirePlanner
from plugins.plugin_utils.run_lock import changes_servers
from plugins.plugin_utils.site_plan import SitePlanner
from plugins.plugin_utils.upgrade_plan import UpgradePlanner, require_all_upgraded

from model import BUCKET, Model, blank, key, target


class PlanTest(unittest.TestCase):
    planner = SitePlanner

    def plan(self, model):
        plan, mistakes = model.plan(self.planner)
        self.assertEqual(mistakes, "")
        return plan

    def steps(self, model, step):
        return {name: work["request"] for name, work in self.plan(model)["host_steps"].get(step, {}).items()}

    def refused(self, model, *texts):
        mistakes = model.plan(self.planner)[1]
        for text in texts:
            self.assertIn(text, mistakes)


class InventoryTest(PlanTest):
    def test_all_mistakes_are_named_together(self):
        model = Model()
        model.groups.update(trainfs_mds=["s1", "s2"], trainsf_managers=["s1"], trainfs_gateways=[])
        model.variables["s1"].update(trainfs_osts="/srv/a, /srv/a/ /srv/a/b", trainsf_metrics=0, trainfs_fsname="a b")
        model.variables["s2"].update(trainfs_rack=None, trainfs_address="s1", trainfs_oss_config={"rack": "x"})
        model.variables["c1"].update(trainfs_fsname="other", trainfs_mountpoint="/mnt/a b", trainfs_write_behind="2")
        model.variables["stray"] = {"trainfs_osts": ["/dev/a"]}
        self.refused(
            model,
            "two metadata servers",
            "unknown group trainsf_managers; did you mean trainfs_managers?",
            "unknown group trainfs_gateways",
            "s1: /srv/a is listed twice",
            "s1: /srv/a/b is inside /srv/a",
            "did you mean trainfs_metrics?",
            "s1: trainfs_fsname is 'a b'",
            "s2: trainfs_rack is missing",
            "s1, s2: the address s1 is given more than once",
            "must not set rack",
            "s3: trainfs_mdt is set, but the host is not in trainfs_mds",
            "c1: trainfs_fsname differs",
            "c1: trainfs_mountpoint",
            "c1: trainfs_write_behind",
            "stray: trainfs_osts is set",
        )

    def test_groups_without_the_prefix(self):
        model = Model()
        model.groups.update(clients=["c1"], oss=["c2"], rack1=["s1"], trainfs=["s1"])
        self.plan(model)
        del model.groups["trainfs_clients"]
        self.refused(model, "unknown group clients; did you mean trainfs_clients?")

    def test_a_mistake_on_a_thousand_hosts_is_one_line(self):
        model = Model()
        model.groups["trainfs_clients"] = [f"g{number:04}" for number in range(1000)]
        model.variables.update({name: {"trainfs_mount_option": "ro"} for name in model.groups["trainfs_clients"]})
        self.assertRegex(model.plan(SitePlanner)[1], r"^g0000, .* and 995 more: unknown variable [^\n]*$")

    def test_a_broken_client_fails_alone(self):
        model = Model().deploy()
        model.surveys["c1"]["mount"]["problem"] = "not empty"
        self.assertEqual(self.plan(model)["refusals"], {"c1": "not empty"})


class CreationTest(PlanTest):
    def test_bare_hosts_get_one_founder(self):
        self.assertEqual(self.steps(Model(), "begin"), {"s1": {"create": True}})

    def test_not_while_a_server_is_unseen(self):
        model = Model()
        model.silent.add("s3")
        self.refused(model, "outside of --limit: s3")

    def test_not_while_any_host_has_a_trace(self):
        for name in ("s2", "c1"):
            model = Model().deploy()
            model.cluster = None
            for other in set(model.surveys) - {name}:
                model.survey_bare(other)
            model.surveys["s2"]["disks"]["mds"] = [blank("/dev/m")]
            self.refused(model, "No new one is created")

    def test_an_interrupted_founder_starts_again(self):
        model = Model()
        model.surveys["s2"]["disks"]["mds"][0]["state"] = "interrupted"
        model.surveys["s2"].update(formatted={"MDT0000": {"fs_uuid": "", "done": False}}, keys={"admin": key("admin")})
        self.assertEqual(self.steps(model, "begin"), {"s2": {"create": True}})
        model.surveys["s2"]["formatted"]["MDT0000"]["fs_uuid"] = "fs"  # It was to be a replica.
        self.refused(model, "No new one is created")

    def test_a_stopped_cluster_is_started_without_its_wiped_first_host(self):
        model = Model().deploy()
        model.cluster = None
        model.survey_bare("s1")
        for name in ("s2", "s3"):
            model.surveys[name]["units"] = {}
        self.assertEqual(self.steps(model, "begin"), {"s2": {"create": False}, "s3": {"create": False}})


class DiskTest(PlanTest):
    def test_a_deployed_cluster_needs_nothing(self):
        plan = self.plan(Model().deploy())
        self.assertEqual((plan["host_steps"], plan["restarts"], plan["reservers"]), ({}, [], []))

    def test_indexes_continue_after_the_highest_reservation(self):
        model = Model().deploy()
        model.add_oss("a0")
        model.next_index["s3"] = 7
        self.assertEqual(self.steps(model, "servers")["a0"]["format"], {"/dev/a": 7})
        self.assertEqual(self.plan(model)["admin_steps"]["reserve"]["request"], {"first": 7, "end": 8})

    def test_targets_that_are_not_ours(self):
        for disk, text in (
            (target("/dev/a", "ost", 9, "x", fsname="other"), "of another file system"),
            (target("/dev/a", "ost", 9, "x"), "not that of this file system"),
            (target("/dev/a", "ost", 0, "x"), "not that of this file system"),
            (target("/dev/a", "ost", 5, "x"), "has been removed"),
            (target("/dev/a", "mdt", 0, "x"), "but is listed in trainfs_osts"),
            (target("/dev/a", "ost", 0, "ost-s1"), "is the same disk as /dev/a of s1"),
        ):
            model = Model().deploy()
            model.cluster["removed"] = [5]
            model.add_oss("s4")
            model.surveys["s4"]["disks"]["oss"] = [disk]
            self.refused(model, text)

    def test_a_blank_disk_that_two_hosts_reach(self):
        model = Model()
        for name in ("s1", "s2"):
            model.surveys[name]["disks"]["oss"][0]["wwid"] = "naa.5"
        self.refused(model, "s2: /dev/a is the same disk as /dev/a of s1")

    def test_a_blank_disk_replaces_only_a_lost_one(self):
        model = Model().deploy()
        model.surveys["s2"]["disks"]["oss"] = [blank("/dev/a")]
        self.refused(model, "s2: OST 1 is on none of the disks")
        model.cluster["osts"][1]["lost"] = True
        self.assertEqual(self.steps(model, "servers")["s2"]["format"], {"/dev/a": 3})

    def test_a_replica_is_not_dropped_or_moved_by_the_inventory(self):
        model = Model().deploy()
        model.surveys["s2"]["disks"]["mds"] = [blank("/dev/m")]
        model.variables["s3"]["trainfs_address"] = "10.0.0.3"
        self.refused(model, "s2: /dev/m is empty, but this host serves", "s3:7171 is a replica")


class ParameterTest(PlanTest):
    def changes(self, present, word, level=16, name="queued-renames"):
        """What site.yml sets on a cluster that needs nothing else."""
        model = Model().deploy()
        model.cluster["level"] = model.cluster["highest_level"] = level
        model.cluster["parameters"][name] = present
        for variables in model.variables.values():
            variables["trainfs_" + name.replace("-", "_")] = word
        plan = self.plan(model)
        self.assertEqual((plan["host_steps"], plan["restarts"]), ({}, []))
        step = plan["admin_steps"].get("complete")
        return step and (step["what"], step["request"]["parameters"])

    def test_queued_renames_are_switched_both_ways(self):
        for value, words in (1, (True, "true")), (0, (False, "false")):  # -e gives a text.
            for word in words:
                wanted = f"set queued-renames={value}", {"queued-renames": value}
                self.assertEqual(self.changes(1 - value, word), wanted)
                self.assertIsNone(self.changes(value, word))

    def test_queued_renames_stay_without_the_variable(self):
        self.assertEqual([self.changes(present, None) for present in (0, 1)], [None, None])

    def test_queued_renames_wait_for_their_feature_level(self):
        self.assertIsNone(self.changes(0, True, level=15))

    def test_the_trash_follows_its_variable_from_its_feature_level_on(self):
        for present, word, value in (None, "24h", 86400), (60, "1d12h", 129600), (0, True, 86400), (60, False, 0):
            wanted = f"set trash={value}", {"trash": value}
            self.assertEqual(self.changes(present, word, 17, "trash"), wanted)
            self.assertIsNone(self.changes(value, word, 17, "trash"))
        self.assertIsNone(self.changes(None, None, 17, "trash"))
        self.assertIsNone(self.changes(None, "24h", 16, "trash"))


class RemovalTest(PlanTest):
    def former_oss(self):
        """The MDS knows s4 by another address and name than the inventory does."""
        model = Model()
        model.add_oss("s4")
        model.deploy().make_client("s4")
        model.cluster["osts"][3].update(address="10.0.0.4", node="other")
        for variables in model.variables.values():
            variables["trainfs_retire"] = "s4"
        return model

    def test_an_oss_is_known_by_its_targets(self):
        model = self.former_oss()
        self.refused(model, "s4: OST 3 is on none of the disks")
        self.assertEqual(model.plan(RetirePlanner)[0]["admin_steps"]["withdraw"]["request"]["osts"], [3])
        model.surveys["s4"]["units"]["trainfs-oss@oss0.service"] = True
        self.assertEqual(model.plan(UpgradePlanner)[0]["restarts"][0]["osts"], [3])
        model.surveys["s4"]["configured_osts"] = [""]
        for planner in (SitePlanner, RetirePlanner):
            self.assertIn("may be OST 3", model.plan(planner)[1])
        self.assertIn("serves no known OST", model.plan(UpgradePlanner)[1])
        model.cluster["osts"][3]["lost"] = True
        self.assertEqual(self.steps(model, "mount")["s4"], {"remove": ["oss"], "remove_keys": ["server"]})

    def test_the_servers_of_another_file_system_stay(self):
        model = self.former_oss()
        del model.cluster["osts"][3]
        model.surveys["s4"]["daemons"]["oss"].update(foreign=True, of_another=True)
        model.surveys["s4"]["units"]["trainfs-oss@oss0.service"] = True
        self.assertEqual(self.steps(model, "mount")["s4"], {"remove": [], "remove_keys": []})
        self.assertIn("is not from this inventory", model.plan(RetirePlanner)[1])
        self.assertIn("belongs to another file system", model.plan(UpgradePlanner)[1])
        model.surveys["s1"]["daemons"]["oss"].update(foreign=True, of_another=True)
        self.refused(model, "s1: /etc/trainfs/oss0.toml belongs to another file system")

    def test_also_if_it_has_the_same_name(self):
        model = self.former_oss()
        del model.cluster["osts"][3]
        model.surveys["s4"]["keys"]["server"].update(id="other", authority="other")
        for planner in (SitePlanner, RetirePlanner):
            self.assertIn("trainfs.server.key is not a key of this file system", model.plan(planner)[1])

    def test_a_former_mds_loses_its_keys(self):
        model = Model()
        model.groups["trainfs_mds"].append("c1")
        model.variables["c1"]["trainfs_mdt"] = "/dev/m"
        model.deploy().make_client("c1")
        self.refused(model, "c1:7171 is a replica")
        del model.cluster["replicas"][3]
        wanted = {"remove": ["manager", "mds"], "remove_keys": ["admin", "bucket-agent", "manager", "server"]}
        self.assertEqual(self.steps(model, "mount"), {"c1": wanted})

    def test_a_mount_that_does_not_respond_is_checked(self):
        model = Model().deploy()
        model.surveys["c1"]["mount"]["in_doubt"] = True
        self.assertEqual(list(self.steps(model, "mount")), ["c1"])


class KeyTest(PlanTest):
    def test_a_client_with_its_own_key_gets_no_other(self):
        model = Model().deploy()
        for name, file in (("c1", "alice.key"), ("c2", "trainfs.key")):
            model.variables[name]["trainfs_mount_options"] = [f"key=/etc/trainfs/{file}"]
            model.survey_bare(name)
        self.assertEqual(self.steps(model, "keys"), {"c2": {"names": ["client"]}})

    def rotated(self):
        model = Model().deploy()
        model.cluster["keys"][2]["generation"] = 2
        return model

    def test_the_newest_generation_spreads(self):
        model = self.rotated()
        model.surveys["s3"]["keys"]["client"] = key("client", 2)
        model.surveys["c2"]["keys"]["client"] = key("alice")
        self.assertEqual(self.steps(model, "keys"), {name: {"names": ["client"]} for name in ("c1", "s1", "s2")})
        self.assertEqual(self.plan(model)["key_sources"], [{"host": "s3", "names": ["client"]}])

    def test_an_old_generation_is_never_copied(self):
        model = self.rotated()
        model.surveys["c1"]["keys"]["client"] = key("client", 2)
        self.assertEqual(self.steps(model, "keys"), {})
        model.survey_bare("c2")
        self.refused(model, "no host of trainfs_mds has the current key 'client'")

    def test_the_key_of_another_file_system_stays(self):
        model = Model().deploy()
        model.surveys["c1"]["keys"]["client"] = {**key("client"), "id": "other", "authority": "other"}
        self.assertEqual(self.steps(model, "keys"), {})
        self.assertIn("c1", self.plan(model)["refusals"])


class BucketAgentTest(PlanTest):
    unit = "trainfs-bucket-agent@bucket-agent.service"

    def test_mistakes_are_named_without_secrets(self):
        model = Model().add_agent("s1").add_agent("s2", corpus={**BUCKET, "url": "s3://other"})
        model.add_agent("s3", a={"secret-access-key": "hunter2"}, b={**BUCKET, "anonymous": True}, c={"url": "s3://c"})
        model.add_agent("c1", a={"url": "s3://a", "secret-access-key:hunter2": None})
        model.add_agent("a1", a={**BUCKET, "secret_access_key": "hunter2\n[b]", "ca-file": "ca.pem"})
        model.groups["trainfs_bucket_agents"].append("c2")
        self.refused(
            model,
            "s1, s2: these agents do not all have the same url for the bucket corpus",
            "a has no url; a needs both",
            "b needs exactly one of",
            "c needs exactly one of",
            "c1: trainfs_buckets has a malformed key for a",
            "a needs ASCII text without spaces for secret-access-key",
            "a needs an absolute path for ca-file",
            "c2: trainfs_buckets is missing",
        )
        self.assertNotIn("hunter2", model.plan(SitePlanner)[1])
        model.groups["trainfs_bucket_agents"] = []
        self.refused(model, "the group trainfs_bucket_agents has no hosts")

    def test_a_cluster_without_agents_has_no_key_for_them(self):
        plan = self.plan(Model())
        self.assertEqual(plan["admin_steps"]["prepare"]["request"], {"key_names": ["manager"]})
        self.assertNotIn("bucket-agent", str(plan["host_steps"]))

    def test_a_first_agent_joins(self):
        model = Model().deploy().add_agent("a1")
        plan = self.plan(model)
        self.assertTrue(plan["again"])
        self.assertIn("bucket-agent", plan["admin_steps"]["prepare"]["request"]["key_names"])
        model.cluster["keys"].append(key("bucket-agent", state="valid"))
        model.surveys["s1"]["keys"]["bucket-agent"] = key("bucket-agent")
        plan = self.plan(model)
        self.assertEqual(self.steps(model, "keys"), {name: {"names": ["bucket-agent"]} for name in ("a1", "s2", "s3")})
        self.assertEqual(self.steps(model, "servers")["a1"]["start"], ["bucket-agent"])
        self.assertEqual(plan["admin_steps"]["complete"]["request"]["agents"], {"a1": "a1"})
        self.assertTrue(changes_servers(plan, set()))
        self.assertNotIn("hunter2", str(plan))
        model.cluster["level"] = 12
        self.assertEqual(self.plan(model)["admin_steps"]["complete"]["request"]["agents"], {})

    def test_only_a_change_restarts_it(self):
        model = Model().add_agent("c1").deploy()
        self.assertEqual((self.plan(model)["host_steps"], self.plan(model)["restarts"]), ({}, []))
        model.surveys["c1"]["daemons"]["bucket-agent"]["current"] = False
        self.assertEqual([each["unit"] for each in self.plan(model)["restarts"]], [self.unit])

    def test_an_upgrade_restarts_it_last_if_it_exists(self):
        model = Model().add_agent("a1").deploy().add_agent("c1")
        for survey in model.surveys.values():
            survey["units"] = dict.fromkeys(survey["units"], True)
        plan, mistakes = model.plan(UpgradePlanner)
        self.assertEqual((mistakes, plan["restarts"][-1]["unit"]), ("", self.unit))
        self.assertEqual([each["host"] for each in plan["restarts"] if each["unit"] == self.unit], ["a1"])

    def test_a_linked_bucket_keeps_an_agent(self):
        model = Model().add_agent("c1").add_agent("c2").deploy()
        model.cluster["linked_buckets"] = ["corpus"]
        for retired, is_refused in (("c1", False), ("c1,c2", True)):
            for variables in model.variables.values():
                variables["trainfs_retire"] = retired
            self.assertEqual("would lose its last agent" in model.plan(RetirePlanner)[1], is_refused)
        model.make_client("c1")
        self.assertEqual(
            self.steps(model, "mount")["c1"], {"remove": ["bucket-agent"], "remove_keys": ["bucket-agent"]}
        )
        model.variables["c2"]["trainfs_buckets"] = {"renamed": BUCKET}
        self.refused(model, "c1, c2: the bucket corpus is linked, and would lose its last agent")
        model.cluster["linked_buckets"] = None
        self.refused(model, "may be linked")
        model.cluster["linked_buckets"] = []
        self.plan(model)


class UpgradeTest(PlanTest):
    planner = UpgradePlanner

    def test_the_level_waits_for_all_hosts(self):
        require_all_upgraded({"s1", "c1"}, {"s1", "c1"})
        with self.assertRaisesRegex(Failure, "--limit: c1"):
            require_all_upgraded({"s1", "c1"}, {"s1"})

    def test_order(self):
        model = Model().deploy()
        for survey in model.surveys.values():
            survey["units"] = dict.fromkeys(survey["units"], True)
        model.surveys["s2"]["units"]["trainfs-oss@oss0.service"] = False
        plan = self.plan(model)
        order = [(each["unit"][8:11], each["host"], each["osts"]) for each in plan["restarts"]]
        wanted = [("mds", "s2", []), ("mds", "s3", []), ("mds", "s1", []), ("oss", "s1", [0]), ("oss", "s3", [2])]
        self.assertEqual(order, wanted + [("man", name, []) for name in ("s1", "s2", "s3")])
        self.assertFalse(plan["admin_steps"]["level"]["request"]["raises"])


class RetireTest(PlanTest):
    planner = RetirePlanner

    def retiring(self, names, rack):
        model = Model()
        model.add_oss("s4", rack)
        for variables in model.variables.values():
            variables["trainfs_retire"] = names
        return model.deploy()

    def test_a_host_that_is_not_needed(self):
        model = self.retiring("s4", "rs1")
        model.silent.add("s4")
        self.assertEqual(self.plan(model)["admin_steps"]["withdraw"]["request"], {"osts": [3], "replicas": []})

    def test_redundancy_must_not_fall(self):
        self.refused(self.retiring("s2", "rs1"), "on 3 racks, and 2 would be left", "2 of 3 replicas")
        self.refused(self.retiring("s3,s4", "r4"), "on 3 nodes, and 2 would be left")
        model = self.retiring("s4", "rs1")
        model.cluster["osts"][0]["draining"] = True
        self.refused(model, "redundancy would fall")

    def test_an_ost_that_is_down_replaces_none(self):
        model = self.retiring("s4", "rs1")
        model.cluster["osts"][0]["active"] = False
        self.refused(model, "redundancy would fall")

    def test_a_client_with_the_host_name_of_a_server(self):
        model = self.retiring("c1", "rs1")
        model.surveys["c1"]["hostname"] = "s4"
        self.assertNotIn("withdraw", self.plan(model)["admin_steps"])

    def test_names(self):
        self.refused(self.retiring("", "r4"), "name the host to retire")
        self.refused(self.retiring("s9", "r4"), "s9 is in no group")
