"""The lock of the cluster, and the failed OSTs that a run can leave behind."""

import errno
import json
import os
import subprocess
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from plugins.module_utils import lock_file, waiting
from plugins.module_utils.failed_osts import FailedOsts
from plugins.module_utils.system import Failure, Outcome
from plugins.plugin_utils import run_lock
from plugins.plugin_utils.site_plan import SitePlanner

from model import Model


class LockTest(unittest.TestCase):
    def test_only_the_record_that_was_read_is_replaced(self):
        work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.enterContext(mock.patch.object(lock_file, "LOCK_FILE", work / "lock.json"))
        stored = [lock_file.replace([seen], {"id": name})["id"] for seen, name in (("", "a"), ("", "b"), ("a", "c"))]
        self.assertEqual(stored, ["a", "a", "c"])

    def test_a_holder_blocks_until_it_has_certainly_ended(self):
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE) as process:
            run = run_lock.describe_run(process.pid, "site.yml")
            self.assertIn(f"trainfs_unlock={run['id']}", run_lock.obstacles({"a": run}, 1, "own", [])[0])
            self.assertEqual(run_lock.obstacles({"a": run}, 1, "own", [run["id"]]), [])
            self.assertEqual(run_lock.obstacles({"a": {**run, "released": True}}, 1, "own", []), [])
            self.assertTrue(run_lock.has_ended({**run, "start": "1"}))
        self.assertTrue(run_lock.has_ended(run))
        self.assertFalse(run_lock.has_ended({**run, "space": "another node"}))

    def test_a_run_needs_a_majority(self):
        self.assertIn("2 of 4 respond", run_lock.obstacles({"a": {}, "b": {}}, 4, "own", [])[0])
        other = run_lock.describe_run(os.getpid(), "retire.yml")
        run_lock.require_held([{"id": "own"}, {"id": "own"}, other], 3, "own")
        with self.assertRaisesRegex(Failure, "taken by retire.yml"):
            run_lock.require_held([{"id": "own"}, other], 3, "own")

    def test_a_new_client_needs_no_lock(self):
        model = Model().deploy()
        model.survey_bare("c1")
        self.assertFalse(run_lock.changes_servers(model.plan(SitePlanner)[0], {"s1"}))
        model.surveys["s1"]["daemons"]["oss"]["current"] = False
        self.assertTrue(run_lock.changes_servers(model.plan(SitePlanner)[0], {"s1"}))


class FailedOstTest(unittest.TestCase):
    def obstacles(self, *kinds, **left):
        self.cluster = mock.Mock(fsname="fs", source="s:/fs")
        common = {"severity": "degraded", "target": "fs-OST000a", "cause": "", "remedy": ""}
        self.cluster.health.return_value = {"findings": [{**common, "kind": kind} for kind in kinds]}
        self.cluster.run().json.return_value = [{"index": 10, "files": 0, "chains": 0, "pending": 0, **left}]
        self.failed = FailedOsts(self.cluster)
        return waiting.judge(self.cluster, {"until": "redundant"}, self.failed).obstacles

    def test_only_an_empty_one_is_no_obstacle(self):
        self.assertEqual((self.obstacles("disk_failed"), self.failed.empty), ([], [10]))
        self.assertTrue(self.obstacles("ost_down", "chains_degraded"))
        self.assertTrue(self.obstacles("ost_unreachable"))
        for key in ("files", "chains", "pending"):
            self.assertIn("tfs ost lost 10 s:/fs", self.obstacles("ost_down", **{key: 1})[0])

    def test_fsck_may_only_miss_that_one(self):
        def check(*problems, reason=""):
            report = json.dumps([{"problems": problems, "reason": reason}])
            self.cluster.attempt.return_value = Outcome("tfs", errno.EUCLEAN, report, "")
            self.failed.check_consistency()

        self.obstacles("ost_down")
        expected = "fs-OST000a could not be checked: it is down"
        check(expected)
        self.assertRaisesRegex(Failure, "OST000b", check, expected, expected.replace("000a", "000b"))
        self.assertRaisesRegex(Failure, "no leader", check, expected, reason="no leader")
