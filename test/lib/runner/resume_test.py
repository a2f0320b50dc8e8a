"""Runs the real tools/test in a small repository: stored results, the schedule, interruptions and --resume."""

import os
import shutil
import signal
import sqlite3
import subprocess
import sys
import tempfile
import time
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
HANG_SECONDS = 300
# Each script notes that it ran, with its seed, its form and the version of the checkout.
NOTE = 'echo "$(basename "$0" .sh) $TRAINFS_SEED $TRAINFS_FORM $(cat "$ROOT/version")" >>"$NOTES/ran"\n'
WAITS = 'echo $$ >"$NOTES/pid"; mv "$NOTES/pid" "$NOTES/waits"; until [ -e "$NOTES/go" ]; do sleep 0.1; done\n'
DAEMON = """(setsid python3 -c 'import time
while time.process_time() < 0.5: pass' & echo $! >pid)
while [ -e "/proc/$(cat pid)" ]; do sleep 0.1; done
"""


class SmallRepository(unittest.TestCase):
    def setUp(self):
        self.notes = Path(self.enterContext(tempfile.TemporaryDirectory(dir=os.environ.get("WORK"))))
        self.root = self.notes / "checkout"
        for name in ("runner", "lint"):
            shutil.copytree(ROOT / "tools/dev" / name, self.root / "tools/dev" / name)
        for name in ("run_tests.py", "guest.py", "quickstart_estimate.py"):
            shutil.copy(ROOT / "tools/dev" / name, self.root / "tools/dev")
        self.write("tools/build", '#!/bin/sh\nmkdir -p "$1"\ntest ! -e "$NOTES/build-fails"')
        self.write("tools/lint", '#!/bin/sh\necho "$@" >"$NOTES/lint"')
        self.write(".gitignore", "/build*\n__pycache__")
        self.write("test/selection.toml", 'check.scripts = ["cluster/a"]')
        self.write("test/cluster/a.sh", NOTE)
        self.write("test/cluster/b.sh", NOTE)
        self.write("test/cluster/c.sh", NOTE)
        self.git("init")
        self.commit("one")
        kept = {name: value for name, value in os.environ.items() if not name.startswith("TRAINFS_") and name != "CI"}
        self.variables = {**kept, "NOTES": str(self.notes), "TRAINFS_TEST_RECORDS": str(self.notes / "records")}

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        path.chmod(0o755)

    def git(self, *arguments):
        command = ["git", "-c", "user.name=test", "-c", "user.email=test@localhost", *arguments]
        return subprocess.run(command, cwd=self.root, capture_output=True, text=True, check=True).stdout.strip()

    def commit(self, version):
        self.write("version", version)
        self.git("add", "-A")
        self.git("commit", "-m", version)
        return self.git("rev-parse", "HEAD")

    def start(self, options):
        command = [sys.executable, self.root / "tools/dev/run_tests.py", "--jobs=1", *options.split()]
        process = subprocess.Popen(
            command, env=self.variables, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True
        )
        self.addCleanup(process.terminate)
        return process

    def finish(self, process, status):
        output = process.communicate(timeout=HANG_SECONDS)[0]
        self.assertEqual(process.returncode, status, output)
        for line in output.splitlines():
            if line.strip().startswith("its files and logs are in /var/tmp/trainfs-test-"):
                shutil.rmtree(line.split()[-1], ignore_errors=True)
        return output

    def call(self, options, status=0):
        return self.finish(self.start(options), status)

    def ran(self):
        """The scripts that have run since the last call, each as [name, seed, form, version]."""
        file = self.notes / "ran"
        lines = file.read_text().splitlines() if file.exists() else []
        file.unlink(missing_ok=True)
        return [line.split() for line in lines]

    def query(self, text):
        database = sqlite3.connect(self.notes / "records/results-1.sqlite", isolation_level=None)
        self.addCleanup(database.close)
        return database.execute(text).fetchall()

    def wait_until(self, process, condition, seconds=HANG_SECONDS):
        """Fails if the process ends first."""
        deadline = time.monotonic() + seconds
        while not condition():
            self.assertTrue(process.poll() is None and time.monotonic() < deadline)
            time.sleep(0.1)

    def start_until_b_waits(self):
        """Returns the runner and the process ID of that script."""
        self.write("test/cluster/b.sh", NOTE + WAITS)
        self.commit("two")
        process = self.start("--full")
        self.wait_until(process, (self.notes / "waits").exists)
        self.wait_until(process, lambda: len(self.call("--full --resume --list").split()) <= 2)
        return process, int((self.notes / "waits").read_text())


class RunnerTest(SmallRepository):
    def test_a_result_has_its_commit_seed_and_the_cpu_time_of_daemons(self):
        self.write("test/cluster/a.sh", DAEMON)
        commit = self.commit("two")
        self.call("")
        columns = "commit_id, seed, form, cpu_seconds >= 0.5, wall_seconds >= 0.5"
        found = self.query(f"SELECT {columns} FROM results JOIN runs ON run = id WHERE test = 'cluster/a'")
        self.assertEqual(found, [(commit, "1", "short", 1, 1)])
        self.assertEqual((self.notes / "lint").read_text(), "--changed\n")
        self.assertEqual(self.git("status", "--porcelain"), "")

    def test_the_longest_tests_start_first(self):
        self.call("--rest")
        self.assertEqual((self.notes / "lint").read_text(), "\n")
        self.assertEqual([name for name, *_ in self.ran()], ["b", "c"])
        self.query("UPDATE results SET wall_seconds = iif(test = 'cluster/c', 500, 100), cpu_seconds = 1")
        self.assertRegex(self.call("--rest --times"), r"500.0 +1.0  cluster/c\n +100.0 +1.0  cluster/b")
        self.assertIn("3 tests take about 12 minutes", self.call("--rest"))
        self.assertEqual([name for name, *_ in self.ran()], ["c", "b"])

    def test_an_interrupted_run_goes_on_with_its_commit_and_seed(self):
        process, script = self.start_until_b_waits()
        self.assertIn("another tools/test is running", self.call("--full --resume", 1))
        process.send_signal(signal.SIGTERM)
        self.assertIn("--full --resume", self.finish(process, 130))
        self.assertFalse(Path(f"/proc/{script}").exists())
        seed = self.ran()[0][1]

        self.write("test/cluster/c.sh", "false")
        self.commit("three")
        self.write("version", "four")
        (self.notes / "go").touch()
        self.assertEqual(self.call("--full --resume --list").split(), ["cluster/b", "cluster/c"])
        self.assertIn("1 of 4 tests have not run", self.call("--full --resume --only cluster/c"))
        self.assertRegex(self.call("--full --resume"), r"is complete\n(.*\n)*4 passed, 0 failed\n$")
        self.assertEqual(self.ran(), [[name, seed, "full", "two"] for name in "cb"])

        self.assertIn("4 passed, 0 failed", self.call("--full --resume HEAD~"))
        self.assertEqual(self.ran(), [])
        self.assertIn("3 passed, 1 failed", self.call("--full --resume", 1))  # That is the run of HEAD.
        self.assertEqual({version for *_, version in self.ran()}, {"three"})
        self.assertEqual(len([each for each in (self.notes / "records/checkouts").iterdir() if each.is_dir()]), 1)

    def test_a_killed_runner_leaves_its_results_and_no_test(self):
        process, script = self.start_until_b_waits()
        process.kill()
        self.finish(process, -signal.SIGKILL)
        deadline = time.monotonic() + HANG_SECONDS
        while Path(f"/proc/{script}").exists():
            self.assertLess(time.monotonic(), deadline)
            time.sleep(0.1)
        (self.notes / "go").touch()
        self.assertIn("4 passed, 0 failed", self.call("--full --resume"))
        self.assertEqual([name for name, *_ in self.ran()], ["a", "b", "b", "c"])

    def test_an_interrupt_does_not_wait_for_the_background_build(self):
        compiler = 'set -m; sleep 900 & touch "$NOTES/compiles"; wait'  # In its own process group, as under ninja.
        self.write("tools/build", f'#!/bin/bash\nmkdir -p "$1"\nif [[ $1 = *-asan ]]; then {compiler}; fi')
        self.write("test/cluster/a.sh", "# Sanitized: a test\n" + WAITS)
        process = self.start("--full")
        for name in ("compiles", "waits"):
            self.wait_until(process, (self.notes / name).exists, 5 * HANG_SECONDS)
        process.terminate()
        self.finish(process, 130)

    def test_a_failure_stays_in_the_record(self):
        self.write("test/cluster/b.sh", NOTE + 'echo "FAILED: no data"; test -e "$NOTES/go"')
        self.commit("two")
        self.call("--full", 1)
        self.ran()
        (self.notes / "go").touch()
        self.assertIn("failed: cluster/b: no data\n3 passed, 1 failed", self.call("--full --resume", 1))
        self.assertEqual(self.ran(), [])
        self.assertIn("cluster/b has failed in another run of this commit", self.call("--full"))

    def test_a_skipped_test_is_tried_again(self):
        self.write("test/cluster/b.sh", 'test -e "$NOTES/go" || exit 77')
        self.commit("two")
        self.assertIn("except for 1 skipped", self.call("--full"))
        (self.notes / "go").touch()
        self.write("version", "edited")
        self.assertRegex(
            self.call("--full --resume"), r"(?s)not the present state.*is complete\n.*4 passed, 0 failed\n$"
        )

    def test_a_failed_build_leaves_its_tests_to_do(self):
        (self.notes / "build-fails").touch()
        self.assertIn("4 of 4 tests have not run", self.call("--full", 1))
        (self.notes / "build-fails").unlink()
        self.assertIn("4 passed, 0 failed", self.call("--full --resume"))

    def test_a_checkout_with_changes_is_tested_as_it_is(self):
        self.write("version", "edited")
        self.assertIn("cannot be resumed", self.call("--full"))
        self.assertEqual({version for *_, version in self.ran()}, {"edited"})
        self.assertIn("has begun", self.call("--full --resume --list", 1))

    def test_a_timeout_ends_the_script(self):
        self.write("test/cluster/a.sh", 'exec 9>"$NOTES/lock"; flock 9; (trap "" TERM; exec sleep 900) & wait')
        self.assertIn("timed out after 1 s", self.call("--only cluster/a --timeout 1", 1))
        subprocess.run(["flock", self.notes / "lock", "true"], timeout=HANG_SECONDS, check=True)

    def test_a_script_with_priority_has_a_cgroup_or_says_that_it_has_none(self):
        weights = 'find /sys/fs/cgroup -path "*/${WORK##*/}/cpu.shares" -o -path "*/${WORK##*/}/cpu.weight"'
        self.write(
            "test/cluster/a.sh",
            f"""# Priority: a test
            file=$({weights}); echo "$file" >"$NOTES/file"
            grep -qx $$ "${{file%/*}}/cgroup.procs" && echo "weight $(cat "$file")"
            exit 1""",
        )
        output = self.call("--only cluster/a", 1)
        if file := (self.notes / "file").read_text().strip():
            self.assertRegex(output, "weight (102400|10000)\n")
            self.assertFalse(Path(file).parent.exists())
        self.assertEqual("it needs an idle machine" in output, not file)

    def test_the_mounts_of_a_script_are_its_own(self):
        self.write("test/cluster/a.sh", 'mkdir point && mount -t tmpfs "$NOTES" point || exit\n' + WAITS)
        process = self.start("")
        self.wait_until(process, (self.notes / "waits").exists)
        script = int((self.notes / "waits").read_text())
        self.assertIn(str(self.notes), Path(f"/proc/{script}/mounts").read_text())
        self.assertNotIn(str(self.notes), Path("/proc/self/mounts").read_text())
        (self.notes / "go").touch()
        self.finish(process, 0)

    def test_changed(self):
        self.write("test/cluster/c.sh", NOTE + "true")
        self.call("--changed")
        self.assertEqual([name for name, *_ in self.ran()], ["c"])
        self.commit("one")
        self.assertIn("no file has changed", self.call("--changed"))
        self.call("--since HEAD~")
        self.assertEqual([name for name, *_ in self.ran()], ["c"])
        self.assertIn("no commit 'absent'", self.call("--since absent", 1))


if __name__ == "__main__":
    unittest.main()
