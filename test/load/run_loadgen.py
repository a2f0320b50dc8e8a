"""Runs thousands of simulated clients and OSTs against real servers, and reports what the servers spend.

The servers start on a loopback address, and are removed afterwards. The cluster has the shape that sites deploy:
three MDSs, three copies, keys, activity reports and a manager. The scenarios:

  mount           all clients mount at once; this always runs
  idle            clients and OSTs only renew their leases
  dataset         all list a dataset and read their share of it, twice
  checkpoint      all write a shard into one directory: mkdir -p, create, write, fsync, rename
  poll            all poll for a file that then appears
  ost-flap        an OST goes down and comes back, twice
  rack-loss       a rack loses power, all read and write a shard, and the rack returns
  failover        the leader is killed while all write a shard, read and poll, and an OST is down
  server-start    all servers are killed and start at once, while the clients keep running
  client-restart  the client processes of all mounts restart at once
  epoch           each client opens its share of a large, shuffled dataset
  oss-read        up to 1,000 clients read from one real OSS with 8 OSTs, and verify the data
  unmount         all unmount at once
  library-idle    as many library sessions as clients, 40 on each node, read a file and stay idle

docs/contributors/sizing-method.md explains the results. The exit status is 0 if there was no error and no
eviction and --check met its targets, 1 otherwise, and 2 for wrong usage.
"""

import argparse
import json
import os
import resource
import signal
import subprocess
import sys
from collections.abc import Callable, Collection
from pathlib import Path

import load_report
from load_cluster import MANAGER, PROPERTIES, SERVER_PROGRAMS, LoadError, supported_properties
from load_scenarios import SCENARIOS, Plan, execute

ROOT = Path(__file__).resolve().parents[2]
OWN_BUILD = Path(os.environ.get("TRAINFS_BUILD") or ROOT / "build").resolve()
GENERATOR = "test/load/trainfs-load"
CHECK_CLIENTS = (400, 4000)
CHECK_REPEATS = 3
DEFAULT_CLIENTS = 400
DEFAULT_OSTS = 1000
DATASET_FILES_MAX = 10_000_000
EPOCH_FILES_PER_CLIENT = 250


def between(least: int, most: int) -> Callable[[str], int]:
    def parse(text: str) -> int:
        if not (text.isascii() and text.isdigit() and least <= int(text) <= most):
            raise argparse.ArgumentTypeError(f"'{text}' is not a number from {least} to {most}")
        return int(text)

    return parse


def list_of(kind: str, known: Collection[str]) -> Callable[[str], list[str]]:
    def parse(text: str) -> list[str]:
        names = list(known) if text == "all" else text.split(",")
        for name in names:
            if name not in known:
                raise argparse.ArgumentTypeError(f"unknown {kind} '{name}'; choose from all, {', '.join(known)}")
        return names

    return parse


def make_parser() -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser("loadgen", description=__doc__, formatter_class=argparse.RawTextHelpFormatter)

    def number(name: str, least: int, most: int, default: int | None, text: str) -> None:
        suffix = "" if default is None else f" (default: {default})"
        parser.add_argument(name, type=between(least, most), default=default, metavar="N", help=text + suffix)

    def names(name: str, kind: str, known: Collection[str], text: str) -> None:
        parser.add_argument(name, type=list_of(kind, known), action="extend", metavar="NAME,...", help=text)

    number("--clients", 1, 60000, None, f"simulated clients (default: {DEFAULT_CLIENTS})")
    number("--osts", 1, 60000, None, f"simulated OSTs, 8 on each OSS (default: {DEFAULT_OSTS})")
    number("--racks", 1, 100, 10, "racks over which the simulated OSSs are spread")
    names("--scenario", "scenario", SCENARIOS, "what to run (default: all)")
    names("--without", "property", PROPERTIES, f"what the cluster does not have: {', '.join(PROPERTIES)} or all")
    number("--mds", 1, 7, 3, "replicas of the MDT")
    number("--classes", 1, 100_000, 4, "directories of the dataset")
    number("--files", 1, 1_000_000, 80, "files in each directory")
    number("--reads", 1, 1_000_000, 16, "files that each client reads in a pass over that dataset")
    epoch = f"files of the epoch scenario (default: {EPOCH_FILES_PER_CLIENT} for each client)"
    number("--epoch-files", 1, DATASET_FILES_MAX, None, epoch)
    number("--idle", 0, 600, 5, "seconds of the idle scenario")
    number("--library-idle", 0, 600, 15, "seconds for which library-idle measures, without and with the sessions")
    number("--timeout", 1, 86400, 120, "seconds after which a step fails and the run ends; the epoch gets more")
    repeat = f"runs; each scenario shows the one with the median CPU (default: 1, or {CHECK_REPEATS} with --check)"
    number("--repeat", 1, 99, None, repeat)
    parser.add_argument("--auth", action="store_true", help="require keys; the default if the servers have them")
    parser.add_argument("--build", type=Path, metavar="DIR", help="take the servers from this build directory")
    parser.add_argument("--dir", type=Path, default="/var/tmp", help="where to put the targets (default: /var/tmp)")
    parser.add_argument("--keep", action="store_true", help="do not remove the targets and logs")
    parser.add_argument("--json", action="store_true", help="print JSON, with more values than the table")
    parser.add_argument(
        "--check",
        action="store_true",
        help="run 400 and 4,000 clients with 1,000 OSTs. With 4,000, require that the leader\n"
        "spends at most 15 times the CPU on each scenario, sends under 2 kB and writes under 1 kB\n"
        "per file of the epoch, and spends under 2%% of a core on idle library sessions,\n"
        "and that every MDS stays under 2 GiB besides its store. With --without all, the\n"
        "checkpoint must also take under 4 s of CPU",
    )
    return parser


def make_plans(parser: argparse.ArgumentParser, args: argparse.Namespace) -> list[Plan]:
    if args.check and (args.clients or args.osts):
        parser.error("--check sets the numbers of clients and OSTs; omit --clients and --osts")
    scenarios = [name for name in SCENARIOS if name == "mount" or name in (args.scenario or SCENARIOS)]
    replicas = args.mds
    shape = frozenset(PROPERTIES) - frozenset(args.without or ())
    if args.auth and "keys" not in shape:
        parser.error("--auth contradicts --without keys")
    if "failover" in scenarios and replicas < 3:
        parser.error("the failover scenario needs --mds 3 or more; or choose other scenarios with --scenario")
    if args.classes * args.files > DATASET_FILES_MAX:
        parser.error(f"--classes times --files must be at most {DATASET_FILES_MAX}")
    if args.idle >= args.timeout and "idle" in scenarios:
        parser.error("--idle must be less than --timeout")
    if not args.dir.is_dir():
        parser.error(f"--dir: {args.dir} is not a directory")
    for program in SERVER_PROGRAMS.values() if args.build else ():
        if not os.access(args.build / program, os.X_OK):
            parser.error(f"--build: {args.build / program} does not exist; build it with tools/build {args.build}")
    if args.build:
        shape &= supported_properties(args.build) | ({"keys"} if args.auth else set())
    if "keys" not in shape and os.geteuid() != 0:
        parser.error("without keys, servers and clients need reserved ports; run loadgen as root, or with keys")
    sizes = CHECK_CLIENTS if args.check else (args.clients or DEFAULT_CLIENTS,)
    osts = args.osts or DEFAULT_OSTS
    # A client whose leader is slow also connects to every replica.
    descriptors = sizes[-1] * (2 if replicas == 1 else 1 + replicas) + osts // 8 * (1 + replicas) + 100
    if descriptors > (limit := resource.getrlimit(resource.RLIMIT_NOFILE)[1]):
        parser.error(f"{sizes[-1]} clients need up to {descriptors} descriptors, but `ulimit -Hn` is {limit}")
    return [
        Plan(
            build=(args.build or OWN_BUILD).resolve(),
            generator=OWN_BUILD / GENERATOR,
            parent_directory=args.dir.resolve(),
            keep=args.keep,
            shape=shape,
            clients=clients,
            osts=osts,
            racks=args.racks,
            replicas=replicas,
            scenarios=scenarios,
            classes=args.classes,
            files=args.files,
            reads=args.reads,
            epoch_files=args.epoch_files or min(EPOCH_FILES_PER_CLIENT * clients, DATASET_FILES_MAX),
            idle_seconds=args.idle,
            library_idle_seconds=args.library_idle,
            timeout_seconds=args.timeout,
        )
        for clients in sizes
    ]


def build_what_is_missing(with_servers: bool) -> None:
    wanted = [GENERATOR, *([*SERVER_PROGRAMS.values(), MANAGER] if with_servers else [])]
    if missing := [target for target in wanted if not (OWN_BUILD / target).exists()]:
        command = [str(ROOT / "tools/build"), str(OWN_BUILD)]
        environment = {**os.environ, "TARGETS": " ".join(missing)}
        if subprocess.run(command, env=environment, stdout=sys.stderr, check=False).returncode != 0:
            raise LoadError(f"cannot build {', '.join(missing)} in {OWN_BUILD}")
    # tools/build does not build the generator by default.
    inputs = [*ROOT.glob("test/load/**/*.cc"), *ROOT.glob("test/load/**/*.h"), *OWN_BUILD.glob("src/client/*.a")]
    if any(path.stat().st_mtime > (OWN_BUILD / GENERATOR).stat().st_mtime for path in inputs):
        print(f"loadgen: {GENERATOR} is out of date; run TARGETS={GENERATOR} tools/build", file=sys.stderr)


def run_and_report(plans: list[Plan], repeats: int, check: bool, as_json: bool) -> bool:
    # The sizes alternate, so that a slow phase of the machine affects them alike.
    rounds = [[execute(plan) for plan in plans] for _ in range(repeats)]
    failures = [failure for runs in rounds for run in runs for failure in load_report.failures(run)]
    runs = [load_report.median_run(same_size) for same_size in zip(*rounds, strict=True)]
    if not as_json:
        print(*map(load_report.table, runs), sep="\n\n", end="\n\n")
    ratios = load_report.cpu_ratios(runs[0], runs[-1]) if check else {}
    if check:
        failures += load_report.missed_targets(runs[0], runs[-1])
    if as_json:
        document = {"runs": [load_report.as_json(run) for run in runs], "cpu_ratios": ratios, "failures": failures}
        print(json.dumps(document, indent=2))
    else:
        if ratios:
            print("Ratio of leader CPU:", ", ".join(f"{name} {ratio:.1f}" for name, ratio in ratios.items()))
        print("\n".join(f"FAILED: {failure}" for failure in failures) or "passed")
    return not failures


def exit_on_signal(number: int, _frame: object) -> None:
    for each in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):  # A second signal must not interrupt the cleanup.
        signal.signal(each, signal.SIG_IGN)
    sys.exit(128 + number)


def main() -> int:
    parser = make_parser()
    args = parser.parse_args()
    plans = make_plans(parser, args)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, exit_on_signal)
    try:
        build_what_is_missing(with_servers=args.build is None)
        repeats = args.repeat or (CHECK_REPEATS if args.check else 1)
        return 0 if run_and_report(plans, repeats, args.check, args.json) else 1
    except (LoadError, OSError) as error:
        print(f"loadgen: {error}", file=sys.stderr)
        return 1


if __name__ == "__main__":
    sys.exit(main())
