"""Runs the real tools/test and shell helpers with a stand-in for minicluster: what a stopped script leaves."""

import os
import re
import shutil
import subprocess
import unittest
from pathlib import Path
from unittest import mock

from resume_test import HANG_SECONDS, ROOT, SmallRepository

# $NOTES/up has a file for each cluster that is up. With $NOTES/slow, `down` hangs unless the runner calls it:
# only lib.sh sets TRAINFS_KEY_DIR.
MINICLUSTER = """#!/bin/bash
note=$NOTES/up/${2//\\//_}
case $1 in
  up) mkdir -p "$2"/{run,log}; echo "last words" >"$2/log/mds0.log"; touch "$2/minicluster.json" "$note" ;;
  down) [[ ! -e $NOTES/slow || ! $TRAINFS_KEY_DIR ]] || sleep 900; rm -rf "$2/run" "$note" ;;
esac
"""
HEAD = """. "$ROOT/test/cluster/lib.sh"
. "$ROOT/test/lib/harness/side_by_side.sh"
cluster_without all
cluster_keeps tmpfs
metadata_is_sound() { true; }
hang() { touch "$NOTES/waits-$1"; sleep 900; }
start_and_hang() { start_cluster; hang "$1"; }
"""


def can_mount():
    command = ["unshare", "--mount", "mount", "-t", "tmpfs", "probe", "/tmp"]
    return os.path.exists("/dev/fuse") and subprocess.run(command, capture_output=True, check=False).returncode == 0


class CleanupTest(SmallRepository):
    def setUp(self):
        super().setUp()
        for name in ("test/cluster/lib.sh", "test/lib/harness/side_by_side.sh"):
            self.write(name, (ROOT / name).read_text())
        self.write("tools/minicluster", MINICLUSTER)
        (self.notes / "up").mkdir()

    def clusters_up(self):
        return len(list((self.notes / "up").iterdir()))

    def time_out(self, script, *waits):
        """Returns the output and the script's directory. A busy machine gets a longer limit."""
        self.write("test/cluster/a.sh", HEAD + script)
        for seconds in (2, 10, 60):
            with mock.patch("resume_test.shutil.rmtree"):
                output = self.call(f"--only cluster/a --timeout {seconds}", 1)
            work = Path(re.search("its files and logs are in (.*)", output)[1])
            self.addCleanup(shutil.rmtree, work)
            self.assertIn("timed out after", output)
            if all((self.notes / f"waits-{each}").exists() for each in waits):
                return output, work
        self.fail(output)

    def test_a_timeout_keeps_the_logs(self):
        output, work = self.time_out("start_and_hang a", "a")
        self.assertIn("last words", output)
        self.assertEqual((work / "cluster/log/mds0.log").read_text(), "last words\n")
        self.assertTrue((work / "cluster/minicluster.json").exists())

    def test_a_timeout_does_not_wait_for_a_command_that_ignores_it(self):
        script = 'start_cluster; at_exit+=("touch $NOTES/undone"); (trap "" TERM; hang a)'
        _, work = self.time_out(script, "a")
        self.assertTrue((self.notes / "undone").exists())
        self.assertTrue((work / "cluster/log/mds0.log").exists())

    def test_a_timeout_keeps_the_logs_of_runs(self):
        _, work = self.time_out("prepare_runs; cluster=$runs/1/cluster minicluster up; hang a", "a")
        self.assertTrue((work / "runs/1/cluster/log/mds0.log").exists())

    def test_a_timeout_takes_down_clusters_side_by_side_and_keeps_their_logs(self):
        (self.notes / "slow").touch()
        _, work = self.time_out("side_by_side start_and_hang a b", "a", "b")
        self.assertEqual(self.clusters_up(), 0)
        for case in "ab":
            self.assertEqual((work / case / "cluster/log/mds0.log").read_text(), "last words\n")

    def test_an_interrupt_takes_down_clusters_side_by_side(self):
        (self.notes / "slow").touch()
        self.write("test/cluster/a.sh", HEAD + "side_by_side start_and_hang a b")
        process = self.start("--only cluster/a")
        self.wait_until(process, lambda: all((self.notes / f"waits-{case}").exists() for case in "ab"), HANG_SECONDS)
        self.assertEqual(self.clusters_up(), 2)
        process.terminate()
        self.finish(process, 130)
        self.assertEqual(self.clusters_up(), 0)

    def test_a_script_that_passes_still_passes(self):
        self.write("test/cluster/a.sh", HEAD + "start_cluster")
        self.assertIn("1 passed, 0 failed", self.call("--only cluster/a"))

    def test_clusters_are_found_at_any_depth_but_not_outside(self):
        script = """keep_in_memory memory
        for cluster in "$WORK"/{twin,"a b/c/d",memory/1/cluster,twin/inner} "$NOTES/other/cluster"; do
          minicluster up
        done
        ln -s "$NOTES/other" link"""
        self.write("test/cluster/a.sh", HEAD + script)
        self.call("--only cluster/a")
        self.assertEqual(self.clusters_up(), 1)
        self.assertTrue((self.notes / "other/cluster/run").exists())


if __name__ == "__main__":
    if not can_mount():
        print("skipped: there is no /dev/fuse, or no tmpfs can be mounted in a mount namespace")
        raise SystemExit(77)
    unittest.main()
