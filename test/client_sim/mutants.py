#!/usr/bin/env python3
"""Checks that the client simulator finds the faults in mutants.toml.

Each mutant is a patched copy of one source file. It is compiled alone and linked before the
libraries, so that its definitions replace theirs. The checkout does not change.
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
TARGET = "test/client_sim/client_sim"


@dataclass
class Mutant:
    name: str
    old: str
    new: str = ""
    file: str = "src/mds/coordination/leases/outdated.cc"
    callers: list[str] = field(default_factory=list)
    survives: str = ""

    def source(self) -> str:
        text = (ROOT / self.file).read_text()
        if text.count(self.old) != 1:
            sys.exit(f"{self.name}: {self.file} must have this text exactly once:\n{self.old}")
        includes = "".join(f'#include "{caller}"\n' for caller in self.callers)
        return text.replace(self.old, self.new) + includes


def build_mutant(mutant: Mutant, build: Path, work: Path) -> Path:
    source, unit, program = work / "mutant.cc", work / "mutant.o", work / "mutant"
    source.write_text(mutant.source())
    units = json.loads((build / "compile_commands.json").read_text())
    command = shlex.split(next(u["command"] for u in units if u["output"].startswith(TARGET)))
    compiler = command[: command.index("-MD")]
    subprocess.run([*compiler, "-O0", "-g0", "-w", "-c", source, "-o", unit], cwd=build, check=True)
    link = shlex.split(subprocess.check_output(["ninja", "-t", "commands", "-s", TARGET], cwd=build, text=True))
    output = link.index("-o") + 1
    link[output : output + 1] = [str(program), str(unit), "-Wl,--strip-debug"]
    subprocess.run(link, cwd=build, check=True)
    return program


def first_failure(program: Path, seed: int, seeds: int) -> str:
    command = [str(program), "--seed", str(seed), "--seeds", str(seeds)]
    result = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    return next((line for line in result.stdout.splitlines() if line.startswith("seed ")), "")


def is_as_expected(mutant: Mutant, build: Path, seeds: int) -> bool:
    with tempfile.TemporaryDirectory() as work:
        failure = first_failure(build_mutant(mutant, build, Path(work)), 1, seeds)
    if not failure:
        print(f"{mutant.name}: NOT FOUND in {seeds} schedules. {mutant.survives}", flush=True)
        return bool(mutant.survives)
    if first_failure(build / TARGET, int(failure.split()[1].rstrip(":")), 1):
        print(f"{mutant.name}: the unchanged code fails too: {failure}", flush=True)
        return False
    print(f"{mutant.name}: found by {failure}", flush=True)
    return True


def main() -> int:
    parser = argparse.ArgumentParser(prog="tools/sim mutants", description=__doc__)
    parser.add_argument("names", nargs="*", help="default: all")
    parser.add_argument("--build", type=Path, default=ROOT / "build")
    parser.add_argument("--seeds", type=int, default=5000, help="the limit for each mutant")
    parser.add_argument("--list", action="store_true", help="only check that the patches apply")
    arguments = parser.parse_args()
    table = tomllib.loads(Path(__file__).with_suffix(".toml").read_text())
    if unknown := set(arguments.names) - set(table):
        parser.error(f"no such mutant: {', '.join(sorted(unknown))}; see --list")
    mutants = [Mutant(name, **table[name]) for name in arguments.names or table]
    for mutant in mutants:
        mutant.source()
    if arguments.list:
        print("\n".join(mutant.name for mutant in mutants))
        return 0
    results = [is_as_expected(each, arguments.build.resolve(), arguments.seeds) for each in mutants]
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
