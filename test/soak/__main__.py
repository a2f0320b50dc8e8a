"""Tests the whole system: several clients share a few files while operators work and machines fail. Needs root.

Each seed gets a new cluster in memory and in its own namespaces, and switches on a random subset of the kinds that
--list shows. A seed repeats these choices, but not their timing. A LIST has names of kinds, or the words clients,
steps, actions, faults, buckets and parity, with commas between them.

A run of 20 or more seeds also fails if some kind has never completed. The logs of a failed seed are kept.
"""

import argparse
import json
import os
import random
import shutil
import signal
import sys
import tempfile
import textwrap
import time
import traceback
from collections import Counter
from pathlib import Path

from . import ROOT, machine, parity
from .base import Failure
from .bucket import results as bucket_results
from .losses.faults import OUTCOMES, JobFault
from .plan import COVERING_SEEDS, FAMILIES, KINDS, Plan, allowed_kinds
from .private_actions import BuildTree
from .run import Run
from .trash_actions import PARTIAL, WHOLE

EVENTS_SHOWN = 20
EXAMPLES = """examples:
  tools/soak --seeds 20
  tools/soak --seed 17 --verbose --hold
  tools/soak --without faults,actions --with dead-disk,snapshot
  tools/soak --seeds 10 --with buckets
  tools/soak mutants
"""


def kinds(text):
    """The basic steps and the default mount do not count as members of their families: no seed lacks them."""
    found = []
    for name in filter(None, text.split(",")):
        if name in FAMILIES:
            found += [kind for kind in FAMILIES[name].kinds() if kind.share < 1]
        elif name == "buckets":
            found += [kind for kind in KINDS.values() if "bucket" in kind.needs and kind.share < 1]
        elif name == "parity":
            found += [kind for kind in KINDS.values() if kind.__module__ == parity.__name__]
        elif name in KINDS:
            found.append(KINDS[name])
        else:
            raise argparse.ArgumentTypeError(f"unknown kind '{name}'; see --list")
    return found


def numbers(text):
    return [int(word) for word in text.split(",")]


def parse():
    parser = argparse.ArgumentParser(
        prog="tools/soak", description=__doc__, epilog=EXAMPLES, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add, a_list = parser.add_argument, {"type": kinds, "action": "extend", "default": [], "metavar": "LIST"}
    add("--seed", type=numbers, metavar="S[,S...]", help="run these seeds (default: a fresh one)")
    add("--seeds", type=int, default=1, metavar="N", help="run N consecutive seeds from there")
    add("--seconds", type=float, default=60, metavar="N", help="the least duration of each load (default: 60)")
    add("--osts", type=int, choices=range(1, 33), metavar="N", help="number of OSTs (default: the seed chooses 6 or 9)")
    add("--mds", type=int, default=3, choices=(1, 3, 5), help="number of MDSs (default: 3)")
    add("--mdts", type=int, choices=(1, 2), help="number of MDTs (default: the seed chooses)")
    add("--with", dest="forced", help="switch these on, and go on until each has completed", **a_list)
    add("--without", dest="excluded", help="switch these off, unless --with names them", **a_list)
    build = os.environ.get("TRAINFS_BUILD") or ROOT / "build"
    add("--build", type=Path, default=build, metavar="DIR", help="the programs (default: $TRAINFS_BUILD, or build)")
    add("--dir", type=Path, default="/var/tmp", help="where each seed gets a directory for logs (default: /var/tmp)")
    add("--keep", action="store_true", help="keep the logs of clean seeds too")
    add("--hold", action="store_true", help="after a failure, leave the cluster running until Ctrl-C")
    add("--verbose", "-v", action="store_true", help="print each action and fault")
    add("--list", action="store_true", help="list the kinds and exit")
    options = parser.parse_args()
    options.forced = set(options.forced)
    if not options.list and (problem := problem_with(options)):
        parser.error(problem)
    return options


def problem_with(options):
    if options.seeds < 1 or options.seconds < 1:
        return "--seeds and --seconds must be at least 1"
    if basic := [kind.name for kind in options.excluded if kind.share == 1]:
        return f"every seed needs {basic[0]}"
    for kind in options.forced:
        if options.osts and options.osts < kind.osts_min:
            return f"{kind.name} needs at least {kind.osts_min} OSTs"
        if options.mds < kind.mdss_min:
            return f"{kind.name} needs at least {kind.mdss_min} MDSs"
        if options.mdts and options.mdts < kind.mdts_min:
            return f"{kind.name} needs at least {kind.mdts_min} MDTs"
    if not (options.build / "src/oss/trainfs-oss").exists():
        return f"{options.build} has no programs; run tools/build"
    if not options.dir.is_dir():
        return f"{options.dir} is not a directory"
    return os.geteuid() != 0 and "the test mounts file systems; run it as root"


def run_in_child(plan, directory, options):
    """Writes the file `counts` if the seed is clean. Never returns."""
    os.setsid()
    machine.end_with_parent(signal.SIGTERM)
    run = Run(plan, directory, options.verbose)
    try:
        (directory / "counts").write_text(json.dumps(run.perform()))
    except Exception as error:
        run.errors.append(error)
        events = (directory / "events").read_text().splitlines()
        print(f"seed {plan.seed} FAILED: {error if isinstance(error, Failure) else traceback.format_exc()}")
        print("the last actions and faults:", *events[1:][-EVENTS_SHOWN:], sep="\n  ")
        print(f"switched on: {plan}\nlogs: {directory}\nreplay with --seed {plan.seed} and the same other options")
        if options.hold:
            print(
                f"to look at it: nsenter -t {os.getpid()} -m -n env -C {run.dir} TRAINFS_KEY=cluster/keys/admin.key sh"
            )
            signal.pause()
    finally:
        signal.signal(signal.SIGTERM, signal.SIG_IGN)
        try:
            run.destroy()
        finally:
            os.killpg(0, signal.SIGKILL)  # this process, and the commands that its threads have started


def run_seed(seed, options):
    """Returns the counts, or None after a failure."""
    plan, began = Plan(seed, options), time.monotonic()
    directory = Path(tempfile.mkdtemp(prefix=f"soak-{seed}-", dir=options.dir.resolve()))
    if (child := os.fork()) == 0:
        run_in_child(plan, directory, options)
    try:
        os.waitpid(child, 0)
    except KeyboardInterrupt:
        os.kill(child, signal.SIGTERM)
        os.waitpid(child, 0)
        raise
    if not (directory / "counts").exists():
        return None
    counts = Counter(json.loads((directory / "counts").read_text()))
    totals = (
        f"{sum(counts[k.name] for k in FAMILIES[name].kinds())} {name}" for name in ("steps", "actions", "faults")
    )
    print(f"seed {seed} is clean: {', '.join(totals)}, {time.monotonic() - began:.0f} s")
    if not options.keep:
        shutil.rmtree(directory)
    return counts


def print_wrapped(title: str, text: str) -> None:
    print(textwrap.fill(f"{title}: {text}", 120, subsequent_indent="  ", break_on_hyphens=False))


def print_kinds(describe):
    for title, family in FAMILIES.items():
        if text := " ".join(filter(None, map(describe, family.kinds()))):
            print_wrapped(title, text)


def run_seeds(options):
    machine.use_build(options.build.resolve())
    if any("restic" in kind.needs for kind in allowed_kinds(options)) and not machine.has_restic():
        raise Failure(
            "backups need restic 0.17 or later in PATH; install it, or add"
            " --without backup,kill-backup,undeletable-backup,backup-linked"
        )
    if any("bucket" in kind.needs for kind in allowed_kinds(options)) and not shutil.which("trainfs-bucket-agent"):
        raise Failure("buckets need trainfs-bucket-agent; build it with Go, or add --without buckets")
    seeds = [first + step for first in options.seed or [random.randrange(1 << 30)] for step in range(options.seeds)]
    results = {seed: run_seed(seed, options) for seed in seeds}
    counts = sum(filter(None, results.values()), Counter())
    print_kinds(lambda kind: counts[kind.name] and f"{kind.name}={counts[kind.name]}")
    if any(counts[name] for name in BuildTree.outcomes):
        print_wrapped("private trees", " ".join(f"{name}={counts[name]}" for name in BuildTree.outcomes))
    if counts[WHOLE] or counts[PARTIAL]:
        print_wrapped("trash", " ".join(f"{name}={counts[name]}" for name in (WHOLE, PARTIAL)))
    if counts[parity.ENCODED]:
        print_wrapped("parity", " ".join(f"{name}={counts[name]}" for name in (parity.ENCODED, parity.DAMAGED)))
    if any(counts[kind.name] for kind in JobFault.kinds()):
        print_wrapped("losses", " ".join(f"{name}={counts[name]}" for name in OUTCOMES))
    if any(counts[name] for name in bucket_results.OUTCOMES):
        print_wrapped("kept data", " ".join(f"{name}={counts[name]}" for name in bucket_results.OUTCOMES))
    if failed := [str(seed) for seed, result in results.items() if result is None]:
        raise Failure(f"{len(failed)} of {len(results)} seeds failed: {','.join(failed)}")
    missing = [kind.name for kind in allowed_kinds(options) if not counts[kind.name]]
    if missing and len(results) >= COVERING_SEEDS:
        raise Failure(f"these kinds never completed: {' '.join(missing)}")


def main():
    sys.stdout.reconfigure(line_buffering=True)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    options = parse()
    try:
        print_kinds(lambda kind: kind.name) if options.list else run_seeds(options)
    except Failure as failure:
        sys.exit(f"tools/soak: {failure}")
    except KeyboardInterrupt:
        sys.exit(130)


main()
