"""Tests test/selection.toml against this checkout: the programs that tests get, and the tests that a change gets."""

import collections
import os
import re
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tools/dev"))

from lint import tree  # noqa: E402
from runner import RunnerError, builds, changes, execution, selection, sources, table  # noqa: E402

TESTS = selection.find_tests(ROOT)
TABLE = table.read_table(ROOT)
SOURCES = sources.Sources(ROOT)
FILES = tree.list_files()
EVERY_SCRIPT = set(execution.TARGETS_OF_EVERY_SCRIPT)
AGENT = "src/bucket_agent/trainfs-bucket-agent"


def chosen(**request):
    return selection.select(TESTS, selection.Request(**request), TABLE)


def targets(tests, units=None):
    def named_by(test):
        return TABLE.targets_named_in(SOURCES.text(test.script))

    return {name: set(each) for name, each in execution.needed_targets(tests, units or {}, named_by).items()}


def after_change(*paths):
    return changes.select_for_changes(SOURCES, TESTS, TABLE, paths)


def forms(*paths):
    return {test.label: test.form for test in after_change(*paths).tests}


class CheckTest(unittest.TestCase):
    def test_ci_runs_every_short_form(self):
        check, rest = ({test.label for test in chosen(scope=each)} for each in list(selection.Scope)[:2])
        self.assertEqual(check | rest, {test.label for test in chosen()})
        self.assertEqual(check & rest, {"lint"})

    def test_first_check_keeps_the_deployed_cluster_and_needs_no_go(self):
        scripts = [test for test in chosen(scope=selection.Scope.CHECK) if test.script]
        for test in scripts:
            self.assertNotRegex((ROOT / "test" / test.script).read_text(), "(cluster|short_form)_without", test.name)
            self.assertNotIn("deploy/go", SOURCES.text(test.script), test.name)
        self.assertNotIn(AGENT, targets(scripts)["build"])


class ProgramsTest(unittest.TestCase):
    def test_an_emulated_script_gets_its_kernel_and_what_it_names(self):
        (test,) = chosen(only="csi_cgroup_namespace", kernel="6.1")
        commands = set(execution.prerequisites(test).values())
        self.assertEqual(commands, {("tools/deps", "--kernel", "6.1"), ("deploy/build",)})

    def test_a_script_gets_only_its_programs(self):
        for name, further in {
            "cluster/file_calls": set(),
            "cluster/simulated_chains": {"test/chain_sim/chain_sim"},
            "cluster/offline_loader": {"programs", "test/long/fill-mdt"},  # Only its Python module names that program.
            "cluster/loadgen_runs_all_scenarios": {"test/load/trainfs-load"},
        }.items():
            self.assertEqual(targets(chosen(only=name)), {"build": EVERY_SCRIPT | further}, name)

    def test_a_sanitized_unit_test_gets_plain_servers(self):
        units = {"oss": builds.MesonTest([], ["test/unit/oss/test_oss", "tools/tfs/tfs"])}
        self.assertEqual(
            targets(chosen(only="unit/oss (tsan)"), units),
            {"build": {"tools/tfs/tfs"}, "build-tsan": {"test/unit/oss/test_oss"}},
        )

    def test_some_script_needs_each_program_of_the_table(self):
        needed = targets([test for test in chosen(full=True) if test.script])["build"]
        self.assertEqual(needed - EVERY_SCRIPT - {"programs"}, set(TABLE.words_of_target))

    def test_the_table_has_every_program_of_the_build(self):
        """A program that the table lacks would be missing or stale in a script."""
        build = builds.Build(os.environ.get("TRAINFS_BUILD") or "build")
        compiled = {name for key, names in build.targets().items() if key.endswith(("@exe", "@sha")) for name in names}
        of_units = {name for unit in build.tests("unit").values() for name in unit.targets}
        self.assertEqual(compiled - of_units - EVERY_SCRIPT, set(TABLE.words_of_target) - of_units - {AGENT})


class ChangesTest(unittest.TestCase):
    def test_every_path_and_pattern_of_a_rule_matches(self):
        for rule in TABLE.rules:
            for path in rule.paths:
                self.assertTrue(any(map(table.Rule([path]).covers, FILES)), f"no file matches {path}")
        after_change(*FILES)  # A pattern that matches no test raises an error.

    def test_every_source_of_the_product_has_a_rule(self):
        product = [path for path in FILES if path.startswith(("src/", "python/")) and "meson.build" not in path]
        self.assertEqual(after_change(*product).unknown_paths, [])

    def test_a_page_needs_only_the_lint(self):
        self.assertEqual(forms("docs/design/fuse.md"), {"lint": "short"})

    def test_a_page_that_scripts_read_selects_one_of_them(self):
        readers = collections.defaultdict(set)
        for test in (test for test in TESTS if test.script):
            for page in re.findall(r"\$ROOT/(docs/[\w/-]+\.\w+)", SOURCES.text(test.script)):
                readers[page].add(test.label)
        self.assertIn("docs/operators/backup.md", readers)
        self.assertEqual([page for page, labels in readers.items() if labels.isdisjoint(forms(page))], [])

    def test_the_chart_selects_the_test_that_renders_it(self):
        self.assertIn("cluster/csi_manifests", forms("deploy/helm/trainfs-csi/values.yaml"))

    def test_a_changed_test_runs(self):
        for path, label in {
            "test/cluster/posix/quotas.sh": "cluster/quotas",
            "test/packages/wheel.sh": "packages/wheel",
            "test/unit/oss/test_control.cc": "unit/oss",
            "test/fuzz/config_fuzz.cc": "fuzz/config",
            "test/long/large_mdt.py": "cluster/offline_loader",
            "test/cluster/soak/soak_with_kernel_tls.sh": "cluster/soak_with_kernel_tls (linux 6.12)",
        }.items():
            self.assertIn(label, forms(path), path)
        self.assertEqual(len(forms("test/cluster/posix/quotas.sh")), 2)

    def test_the_full_form_replaces_the_short_one(self):
        found = forms("src/backup/repository.cc", "test/cluster/backup/backup_round_trip.sh")
        self.assertEqual((found["cluster/backup_round_trip"], found["unit/backup"]), ("full", "short"))
        self.assertIn("test/long/backup_cost.py DIR", after_change("src/backup/repository.cc").by_hand)

    def test_a_file_without_a_rule_gets_the_first_check(self):
        check = {test.label for test in chosen(scope=selection.Scope.CHECK)}
        for path in ("new/folder/file", "meson.build", "test/cluster/lib.sh"):
            self.assertEqual(set(forms(path)), check, path)


class BadTableTest(unittest.TestCase):
    def test_mistakes_are_named(self):
        for text, message in {
            "[check": "cannot read",
            "": "needs scripts",
            "[checks]": "unknown key 'checks'",
            'check.scripts = "one"': "'scripts' in .check. must be a list",
            "check = 1": "must be a table",
            "[change]": "write ..change..",
            '[[change]]\nshort = ["a"]': "number 1 needs paths",
            '[[change]]\npaths = ["a"]\nshort = [""]': "not empty",
            '[[change]]\npaths = ["a"]\ntests = ["b"]': "unknown key 'tests'",
        }.items():
            with tempfile.TemporaryDirectory() as root, self.assertRaisesRegex(RunnerError, message):
                Path(root, "test").mkdir()
                Path(root, table.FILE).write_text(text)
                table.read_table(Path(root))

    def test_options_that_contradict_each_other_are_refused(self):
        for options in (
            "--resume",
            "--full --resume -o ro",
            "--since HEAD --full",
            "--rest --short",
            "--only a --only b",
            "--since=",
            "--jobs 0",
        ):
            done = subprocess.run([ROOT / "tools/test", "--list", *options.split()], capture_output=True, check=False)
            self.assertEqual(done.returncode, 2, options)


if __name__ == "__main__":
    unittest.main()
