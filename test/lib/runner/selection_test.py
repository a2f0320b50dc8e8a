"""Tests how tools/test selects tests, reads their results and treats skips."""

import contextlib
import io
import os
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tools/dev"))

from runner import processes, programs, results, sanitized, selection, table  # noqa: E402

CHECKOUT = {
    "unit/mds/meson.build": "test('mds',\n  executable('t'),\n  suite: ['unit', 'memory'])",
    "unit/tfs/meson.build": "test('tfs', program, suite: ['unit', 'plain'])",
    "unit/new/meson.build": "test('new', program, suite: ['unit'])",
    "fuzz/frame_fuzz.cc": "",
    "cluster/lib.sh": "",
    "cluster/posix/names.sh": "# Names.\ntrue\n# Full only: this is not in the header.",
    "cluster/failure/deeper/kill.sh": "# Kills.\n# Alone: a reason.\n# Time limit: 30 s\n",
    "clients/big.sh": "# Big.\n# Full only: a reason.\n",
    "selection.toml": '[check]\nscripts = ["cluster/names"]\nwithout = ["unit/new"]',
}
SCRIPTS = {"cluster/names", "cluster/kill"}
PLAIN_UNITS = {"unit/mds", "unit/tfs", "unit/new"}


class SelectionTest(unittest.TestCase):
    def setUp(self) -> None:
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        for name, text in CHECKOUT.items():
            self.write(name, text)

    def write(self, name: str, text: str) -> None:
        path = self.root / "test" / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def chosen(self, request: selection.Request) -> list[selection.Test]:
        return selection.select(selection.find_tests(self.root), request, table.read_table(self.root))

    def check(self, request: selection.Request, labels: set[str]) -> None:
        self.assertEqual({test.label for test in self.chosen(request)}, labels)

    def test_first_check_and_rest(self) -> None:
        self.check(selection.Request(scope=selection.Scope.CHECK), {"lint", "unit/mds", "unit/tfs", "cluster/names"})
        self.check(selection.Request(scope=selection.Scope.REST), {"lint", "unit/new", "cluster/kill"})

    def test_check_with_an_unknown_name_is_an_error(self) -> None:
        for name in ("cluster/absent", "clients/big"):
            self.write("selection.toml", f'check.scripts = ["{name}"]')
            with self.assertRaisesRegex(selection.SelectionError, name):
                self.chosen(selection.Request())

    def test_short_forms(self) -> None:
        fast = {"lint"} | PLAIN_UNITS | SCRIPTS
        self.check(selection.Request(), fast)
        self.check(selection.Request(fuzzers=True), fast | {"fuzz/frame"})

    def test_full_run(self) -> None:
        always = {"lint", "unit/tfs", "unit/new", "clients/big"} | SCRIPTS
        self.check(selection.Request(full=True), always | {"unit/mds (asan)", "fuzz/frame"})
        self.check(selection.Request(full=True, sanitizers=False), always | {"unit/mds"})

    def test_mount_options_select_scripts(self) -> None:
        self.check(selection.Request(scripts_only=True), SCRIPTS)

    def test_only(self) -> None:
        for pattern, labels in {
            "unit/": PLAIN_UNITS,
            "unit/mds (asan)": {"unit/mds (asan)"},
            "./test/unit/mds/": {"unit/mds"},
            "fuzz/": {"fuzz/frame"},
            "big": {"clients/big"},
            "cluster/kill": {"cluster/kill"},
            "cluster/posix/": {"cluster/names"},
            "test/cluster/posix/names.sh": {"cluster/names"},
        }.items():
            with self.subTest(pattern):
                self.check(selection.Request(only=pattern), labels)

    def test_no_match_is_an_error(self) -> None:
        with self.assertRaises(selection.SelectionError):
            self.chosen(selection.Request(only="nothing"))
        with self.assertRaises(selection.SelectionError):
            self.chosen(selection.Request(only="fuzz/", sanitizers=False))

    def test_repeated_name_is_an_error(self) -> None:
        self.write("cluster/posix/kill.sh", "")
        with self.assertRaisesRegex(selection.SelectionError, "cluster/kill"):
            self.chosen(selection.Request())

    def test_unit_variants(self) -> None:
        self.write("unit/oss/meson.build", "test('oss', program, suite: ['unit', 'epoll', 'xfs'])")
        self.check(selection.Request(only="unit/oss"), {"unit/oss"})
        self.check(selection.Request(only="(xfs)"), {"unit/oss (xfs)"})
        everywhere = {"unit/oss", "unit/oss (epoll)", "unit/oss (xfs)"}
        self.check(selection.Request(only="unit/oss", full=True), everywhere)

    def test_kernels(self) -> None:
        self.write("cluster/posix/old.sh", "# Old.\n# Old kernel: a reason.\n")
        emulated = "cluster/old (linux 6.1)"
        self.check(selection.Request(kernel="6.1"), {emulated})
        self.check(selection.Request(kernel="6.12", only="names"), {"cluster/names (linux 6.12)"})
        self.check(selection.Request(full=True, only="cluster/old"), {"cluster/old"})
        self.check(selection.Request(full=True, only="linux 6.1"), {emulated})
        self.assertIn(emulated, [test.label for test in self.chosen(selection.Request(full=True))])
        self.assertNotIn(emulated, [test.label for test in self.chosen(selection.Request())])

    def test_script_for_one_kernel(self) -> None:
        self.write("cluster/posix/tls.sh", "# TLS.\n# Kernel 6.12: a reason.\n")
        emulated = {"cluster/tls (linux 6.12)"}
        self.check(selection.Request(kernel="6.12"), emulated)
        self.check(selection.Request(scripts_only=True), SCRIPTS)
        self.check(selection.Request(scripts_only=True, full=True), SCRIPTS | emulated | {"clients/big"})

    def test_sanitized_script(self) -> None:
        self.write("cluster/posix/model.sh", "# Model.\n# Sanitized: a reason.\n")
        plain, both = SCRIPTS | {"cluster/model"}, {"cluster/model (asan)", "cluster/model (tsan)"}
        self.check(selection.Request(scripts_only=True), plain)
        self.check(selection.Request(scripts_only=True, full=True), plain | both | {"clients/big"})
        self.check(selection.Request(only="model", full=True), {"cluster/model"})
        self.check(selection.Request(only="model (tsan)"), {"cluster/model (tsan)"})

    def test_script_with_a_bucket_also_runs_on_minio(self) -> None:
        self.write("cluster/buckets/link.sh", "# Links.\nstart_bucket_server versioned\n")
        plain, minio = SCRIPTS | {"cluster/link"}, {"cluster/link (minio)"}
        self.check(selection.Request(scripts_only=True), plain)
        self.check(selection.Request(scripts_only=True, full=True), plain | minio | {"clients/big"})
        self.check(selection.Request(only="link"), {"cluster/link"})
        self.check(selection.Request(only="(minio)"), minio)

    def test_only_daemons_are_sanitized_and_their_reports_fail_a_script(self) -> None:
        for name in ("build/src/oss/trainfs-oss", "build/tools/tfs/tfs", "build-tsan/src/oss/trainfs-oss"):
            self.write(name, name)
        sanitized.prepare(
            selection.Test("cluster", "a", "build-tsan"), self.root / "test", self.root / "test/build", self.root
        )
        self.assertEqual((self.root / "programs/src/oss/trainfs-oss").read_text(), "build-tsan/src/oss/trainfs-oss")
        self.assertEqual((self.root / "programs/tools/tfs/tfs").read_text(), "build/tools/tfs/tfs")
        self.assertEqual(sanitized.outcome(self.root, 0, "text"), (0, "text"))
        (self.root / "sanitizer.123").write_text("data race")
        self.assertTrue(results.script_result(*sanitized.outcome(self.root, 0, "")).failed)

    def test_header(self) -> None:
        (test,) = self.chosen(selection.Request(only="kill"))
        self.assertEqual((test.alone, test.limit_seconds), (True, 30))


def run_script(body: str, form: str = "short") -> results.Result:
    """Runs `body` as a script that uses the real lib.sh."""
    with tempfile.TemporaryDirectory() as work:
        done = subprocess.run(
            ["bash", "-c", f'. "$ROOT/test/cluster/lib.sh"\n{body}'],
            env={**os.environ, "ROOT": str(ROOT), "WORK": work, "TRAINFS_FORM": form},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
            check=False,
        )
    return results.script_result(done.returncode, done.stdout)


def verdict(result: results.Result, expected_skips: list[str] | None) -> tuple[bool, str]:
    """Whether a run with this result and one passed test succeeds, and its last line."""
    tally = results.Tally(expected_skips)
    with contextlib.redirect_stdout(io.StringIO()):
        tally.add(selection.Test("lint"), results.Result(passed=1))
        tally.add(selection.Test("cluster", "a"), result)
    return tally.succeeded(), tally.summary().splitlines()[-1]


class ResultTest(unittest.TestCase):
    def test_skipped_script(self) -> None:
        result = run_script("skip no fuse")
        self.assertEqual(verdict(result, None), (True, "1 passed, 0 failed, 1 skipped"))
        self.assertEqual(verdict(result, []), (False, "1 passed, 1 failed"))
        self.assertTrue(verdict(result, ["cluster/a: no f*"])[0])
        self.assertFalse(verdict(result, ["cluster/b: no f*", "cluster/a: no ring"])[0])
        self.assertFalse(verdict(run_script("exit 77"), [])[0])

    def test_skipped_part(self) -> None:
        result = run_script("skip_part no ring >/dev/null")
        self.assertEqual(verdict(result, None), (True, "2 passed, 0 failed, 1 skipped"))
        self.assertEqual(verdict(result, []), (False, "2 passed, 1 failed"))

    def test_timeout_fails(self) -> None:
        self.assertFalse(verdict(results.script_result(None, ""), None)[0])

    def test_last_lines_name_the_failures(self) -> None:
        tally = results.Tally(None)
        with tempfile.NamedTemporaryFile() as file, contextlib.redirect_stdout(io.StringIO()):
            report = Path(file.name)
            report.write_text('<testsuite><testcase name="c"><failure/></testcase></testsuite>')
            tally.add(selection.Test("unit", "u"), results.catch_result(1, "", report))
            tally.add(selection.Test("cluster", "a"), run_script("fail no data"))
            tally.add(selection.Test("cluster", "b"), results.script_result(None, ""))
        self.assertEqual(
            tally.summary().splitlines()[-4:],
            [
                "failed: unit/u: c",
                "failed: cluster/a: no data",
                "failed: cluster/b: did not finish",
                "0 passed, 3 failed",
            ],
        )

    def test_a_failed_unit_test_leaves_its_whole_output(self) -> None:
        program = programs.Program(processes.Processes(), ROOT, ["sh", "-c", "seq 100000 >&2; exit 1"])
        log = Path(program.run_unit("", 600).output.split()[-1])
        self.addCleanup(log.unlink)
        self.assertEqual(log.read_text().split()[:3], ["1", "2", "3"])

    def test_forms(self) -> None:
        self.assertEqual(run_script("by_form 1 2").output, "1\n")
        self.assertEqual(run_script("by_form 1 2", "full").output, "2\n")
        self.assertTrue(run_script("true", "misspelled").failed)

    def test_lib_loses_no_error(self) -> None:
        for body in (
            "expect '' true",
            "expect_failure 3 a bash -c 'echo a; exit 3'",
            "expect 0 count_lines a /dev/null",
            # The first call prints the wanted text and fails, so there must be a second one.
            'twice() { echo a; echo >>"$WORK/calls"; [ "$(wc -l <"$WORK/calls")" = 2 ]; }\n'
            'expect_soon a twice; expect 2 count_lines "" "$WORK/calls"',
        ):
            with self.subTest(body):
                self.assertTrue(run_script(body).passed)
        for body in (
            "expect '' false",
            "expect a bash -c 'echo a; exit 1'",
            "steps() { false; echo a; }; expect a steps",
            "expect a echo a; false; true",
            "expect_failure 1 a echo a",
            "expect_failure 0 a echo a",
            "expect_failure 1 a bash -c 'echo a; exit 2'",
            "expect_failure 1 a bash -c 'echo b; exit 1'",
            "TRAINFS_TIME_FACTOR=0 expect_soon a bash -c 'echo a; exit 1'",
            "count_lines a /nonexistent",
            "evicted_nobody",
            "expect a bash -c 'echo a; exit 139'",
            "value=$(false; echo a)",
            "body() { false; true; }; both_transports body",
            "getfattr() { echo counter other 1; }; value=$(counter . absent)",
            "metadata_is_sound",
        ):
            with self.subTest(body):
                self.assertTrue(run_script(body).failed)

    def test_catch_report(self) -> None:
        passed = '<testcase name="a"/>'
        skipped = '<testcase name="b"><skipped>no\n tmpfs</skipped></testcase>'
        failed = '<testcase name="c"><failure/></testcase>'
        for status, cases, wanted in (
            (0, passed + skipped, (1, 0, ["b: no tmpfs"])),
            (1, passed + failed, (1, 1, [])),
            (1, passed, (1, 1, [])),  # A sanitizer failed the program after its last case.
            (0, "", (0, 1, [])),
            (-11, "<cut off", (0, 1, [])),
        ):
            with self.subTest(cases), tempfile.NamedTemporaryFile() as file:
                Path(file.name).write_text(f"<testsuite>{cases}</testsuite>")
                result = results.catch_result(status, "", Path(file.name))
                self.assertEqual((result.passed, result.failed, result.skips), wanted)


if __name__ == "__main__":
    unittest.main()
