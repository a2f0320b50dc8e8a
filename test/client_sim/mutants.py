#!/usr/bin/env python3
"""Checks that the client simulator finds the faults in mutants.toml, or the soak those in test/soak/mutants.toml.

A mutant consists of patched copies of source files. Each is compiled alone and linked before the
libraries, so that its definitions replace theirs. The checkout and its build do not change.
"""

import argparse
import json
import shlex
import subprocess
import sys
import tempfile
import tomllib
from dataclasses import dataclass, field
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SIMULATOR = "test/client_sim/client_sim"
SHORTEST_SOAK = "--seconds", "1", "--mds", "1", "--mdts", "1", "--without", "steps,actions,faults"


@dataclass
class Patch:
    old: str
    new: str = ""
    file: str = "src/mds/coordination/leases/outdated.cc"
    callers: list[str] = field(default_factory=list)
    program: str = SIMULATOR


class Mutant:
    def __init__(self, name: str, entry: dict) -> None:
        self.name = name
        self.survives, self.kinds, self.finding = (entry.pop(key, "") for key in ("survives", "kinds", "finding"))
        self.patches = [Patch(**each) for each in entry.get("patches", [entry])]

    def source(self, patch: Patch) -> str:
        text = (ROOT / patch.file).read_text()
        if text.count(patch.old) != 1:
            sys.exit(f"{self.name}: {patch.file} must have this text exactly once:\n{patch.old}")
        includes = "".join(f'#include "{caller}"\n' for caller in patch.callers)
        return text.replace(patch.old, patch.new) + includes


def build_program(target: str, sources: list[str], build: Path, program: Path) -> None:
    units = json.loads((build / "compile_commands.json").read_text())
    command = shlex.split(next(u["command"] for u in units if u["output"].startswith(target)))
    compiler, objects = command[: command.index("-MD")], []
    for number, text in enumerate(sources):
        source = program.with_name(f"{program.name}-mutant{number}.cc")
        source.write_text(text)
        objects.append(str(source.with_suffix(".o")))
        subprocess.run([*compiler, "-O0", "-g0", "-w", "-c", source, "-o", objects[-1]], cwd=build, check=True)
    link = shlex.split(subprocess.check_output(["ninja", "-t", "commands", "-s", target], cwd=build, text=True))
    output = link.index("-o") + 1
    link[output : output + 1] = [str(program), *objects, "-Wl,--strip-debug,--allow-multiple-definition"]
    subprocess.run(link, cwd=build, check=True)


def link_all_but(programs: list[Path], source: Path, target: Path) -> None:
    if any(target in program.parents for program in programs):
        target.mkdir()
        for entry in source.iterdir():
            link_all_but(programs, entry, target / entry.name)
    elif target not in programs:
        target.symlink_to(source)


def build_mutant(mutant: Mutant, build: Path, mutated: Path) -> None:
    """Makes `mutated` a tree of links into `build`, with the patched programs in their places."""
    targets = sorted({patch.program for patch in mutant.patches})
    link_all_but([mutated / target for target in targets], build, mutated)
    for target in targets:
        sources = [mutant.source(patch) for patch in mutant.patches if patch.program == target]
        build_program(target, sources, build, mutated / target)


def first_failure(mutant: Mutant, build: Path, seed: int, seeds: int, logs: str = "/var/tmp") -> str:
    soak = [ROOT / "tools/soak", "--build", build, "--dir", logs, *SHORTEST_SOAK, "--with", mutant.kinds]
    command = [*(soak if mutant.kinds else [build / SIMULATOR]), "--seed", str(seed), "--seeds", str(seeds)]
    lines = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False).stdout.splitlines()
    return next((line for line in lines if line.startswith("seed ") and " is clean: " not in line), "")


def is_as_expected(mutant: Mutant, build: Path, seeds: int) -> bool:
    with tempfile.TemporaryDirectory(dir="/var/tmp") as work:
        build_mutant(mutant, build, mutated := Path(work, "build"))
        failure = first_failure(mutant, mutated, 1, seeds, logs=work)
    if not failure:
        print(f"{mutant.name}: NOT FOUND up to seed {seeds}. {mutant.survives}", flush=True)
        return bool(mutant.survives)
    if mutant.finding not in failure:
        print(f"{mutant.name}: the failure does not say '{mutant.finding}': {failure}", flush=True)
        return False
    if unchanged := first_failure(mutant, build, int(failure.split()[1].rstrip(":")), 1):
        print(f"{mutant.name}: the unchanged code fails too: {unchanged}", flush=True)
        return False
    print(f"{mutant.name}: found by {failure}", flush=True)
    return True


def main() -> int:
    tool = "soak" if "--soak" in sys.argv else "sim"
    parser = argparse.ArgumentParser(prog=f"tools/{tool} mutants", description=__doc__)
    parser.add_argument("names", nargs="*", help="default: all")
    parser.add_argument("--soak", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("--build", type=Path, default=ROOT / "build")
    parser.add_argument("--seeds", type=int, default=1 if tool == "soak" else 5000, help="the limit for each mutant")
    parser.add_argument("--list", action="store_true", help="only check that the patches apply")
    arguments = parser.parse_args()
    table = tomllib.loads((ROOT / "test" / ("soak" if arguments.soak else "client_sim") / "mutants.toml").read_text())
    if unknown := set(arguments.names) - set(table):
        parser.error(f"no such mutant: {', '.join(sorted(unknown))}; see --list")
    mutants = [Mutant(name, table[name]) for name in arguments.names or table]
    for mutant in mutants:
        for patch in mutant.patches:
            mutant.source(patch)
    if arguments.list:
        print("\n".join(mutant.name for mutant in mutants))
        return 0
    results = [is_as_expected(each, arguments.build.resolve(), arguments.seeds) for each in mutants]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
