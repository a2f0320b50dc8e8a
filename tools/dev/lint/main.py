"""Checks the source tree:

  C++      clang-format, clang-tidy
  Go       gofmt, go vet, staticcheck
  Python   ruff (check and format); mypy --strict outside test/, and for
           test/bench/driver/ and test/load/
  shell    shellcheck
  layout   the include order in tools/dev/lint/layers.toml
  manual   its links, anchors, source paths and code names, and the pages that
           other files name; --changed and --since do not narrow this

The linters cover tracked and untracked files, except ignored files and those in
tools/dev/lint/exempt.txt. The last two checks cover exempt files too. Missing
linters are installed first. The exit status is 0 if all checks ran and found
nothing, and 1 otherwise.
"""

import argparse
import sys
from collections.abc import Iterator
from pathlib import Path

import exemptions
import go_linters
from compilation import Compilation, prepare_default_build
from layers import Rules
from linters import Linters
from manual import Manual
from tree import ROOT, Language, LintError, changed_files, language, list_files

ENVIRONMENT = """environment:
  TRAINFS_LINT_CACHE  directory for ruff, mypy and cached clean results, shared
                      by all checkouts (default: /var/cache/trainfs-lint)"""


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="tools/lint", description=__doc__, epilog=ENVIRONMENT, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("paths", nargs="*", type=Path, metavar="PATH", help="files or folders to check (default: all)")
    parser.add_argument("--fix", action="store_true", help="format C++, Go and Python files first")
    parser.add_argument(
        "--changed",
        action="store_true",
        help="check only files that differ from the upstream branch, or from HEAD if there is none",
    )
    parser.add_argument("--since", default="", metavar="COMMIT", help="check only files that differ from COMMIT")
    parser.add_argument(
        "--build",
        type=Path,
        metavar="DIR",
        help="read compiler flags and generated headers from DIR (default: build/, which is configured if necessary)",
    )
    parser.add_argument("-j", "--jobs", type=int, default=2, metavar="N", help="parallel linter processes (default: 2)")
    arguments = parser.parse_args()
    if arguments.jobs < 1:
        parser.error("--jobs must be at least 1")
    return arguments


def select(files: list[str], paths: list[Path]) -> list[str]:
    selected: set[str] = set()
    parts = {file: (ROOT / file).parts for file in files}
    for path in paths or [ROOT]:
        prefix = path.resolve().parts
        found = [file for file in files if parts[file][: len(prefix)] == prefix]
        if not found:
            raise LintError(f"{path} matches no file of this checkout")
        selected.update(found)
    return sorted(selected)


def needs_types(path: str) -> bool:
    return not path.startswith("test/") or path.startswith(("test/bench/driver/", "test/load/"))


def check_layout(files: list[str], selected: list[str]) -> list[str]:
    return [*exemptions.check(set(files)), *Rules().check(selected)]


def check(arguments: argparse.Namespace) -> Iterator[str]:
    """Yields the findings of all checks, the fastest checks first."""
    files = list_files()
    selected = select(files, arguments.paths)
    yield from Manual(files).check(selected)  # A change can break a reference in a file that has not changed.
    if (arguments.changed or arguments.since) and (changed := changed_files(arguments.since)) is not None:
        selected = [path for path in selected if path in changed]
    exempt = set(exemptions.read(exemptions.EXEMPT))
    cpp, go, python, shell = (
        [path for path in selected if path not in exempt and language(path) is wanted]
        for wanted in (Language.CPP, Language.GO, Language.PYTHON, Language.SHELL)
    )
    if not (cpp or go or python or shell):  # Then no linter is installed.
        yield from check_layout(files, selected)
        return
    linters = Linters(files, exempt, arguments.jobs)

    # Formatting comes first because --fix changes the files that the other checks read.
    if cpp:
        yield from linters.clang_format(cpp, arguments.fix)
    if go:
        yield from go_linters.gofmt(go, arguments.fix)
    if python:
        yield from linters.ruff_format(python, arguments.fix)
    yield from check_layout(files, selected)
    if python:
        yield from linters.ruff_check(python)
        yield from linters.mypy([path for path in python if needs_types(path)])
    if shell:
        yield from linters.shellcheck(shell)
    if go:
        yield from go_linters.analyze(go, linters)
    if cpp:
        yield from linters.clang_tidy(cpp, Compilation(arguments.build or prepare_default_build()))


def main() -> int:
    failed = False
    try:
        for finding in check(parse_arguments()):
            print(finding, flush=True)
            failed = True
    except (LintError, OSError) as error:
        print(f"tools/lint: {error}", file=sys.stderr)
        return 1
    print("lint failed (tools/lint --fix corrects formatting)" if failed else "lint passed")
    return int(failed)


if __name__ == "__main__":
    sys.exit(main())
