"""Benchmarks trainfs and other file systems on this machine, and compares them by ratio.

  bench --site                        measure the cluster that sites run; the default if no option selects anything
  bench --site --quick --rows ROW,... one run of trainfs that is not saved, for tuning
  bench ... --release 7139e2c         also measure that release, and compare the runs of each turn
  bench --loopback                    measure systems with one copy and without a round-trip time; any other option
                                      that selects systems, rows or files implies this
  bench --floors                      three runs of the clients on the network, GlusterFS, MooseFS and JuiceFS
  bench --quick --rows ROW,...        one run of trainfs-network that is not saved, for tuning
  bench --replication                 compare replicated systems instead
  bench --keys                        compare trainfs without keys, with keys and with encryption instead
  bench --server-cpu --release bcb6e09
                                      compare the servers' CPU time for small operations with that release instead
  bench --cpu --release bcb6e09       compare the CPU time of reads, writes and the leader with that release instead
  bench --show FILE                   print saved results
  bench ... --docs DIR                also write a report, DIR/speed.md, and its chart, DIR/speed.svg
  bench ... --page docs/contributors/benchmarks.md
                                      also replace the generated tables of that page

The systems run in alternation. A run starts a system empty, measures the rows, and removes the system. Each result is
the median of the runs. The output ends with the floor of each row and whether it is met.
docs/contributors/benchmarks.md defines the rows and the output.
Run it as root on an idle machine. One run of one system takes a few minutes.

With --site, the systems store three copies, and each client is in a network namespace of its own, --rtt-ms away from
the servers. A cold row first drops the page cache of the whole machine. The rows are `everyday`, `costs`,
`training`, and snapshot_epoch_again for trainfs and local. The default is --results bench-site.json.

trainfs      3 MDSs, 3 OSTs in 3 racks, keys, the trash, write-behind and queued renames, with -o nolocal_reads
trainfs-sync the same without write-behind and queued renames
trainfs-2ms  trainfs at a round-trip time of 2 ms; only write_8k_fsync and read_1m_cold are measured
glusterfs, moosefs, cephfs
             3 bricks with `replica 3`; 3 chunkservers with goal 3; 3 OSDs with pools of size 3, and ceph-fuse
juicefs-1-copy
             JuiceFS on one Redis and one MinIO; it keeps one copy, so it never counts as the best peer
local        the underlying file system, with one copy

On loopback, the rows are `basic` and `training`.
The `basic` rows use fio and plain system calls. The `training` rows use numpy, Pillow, WebDataset, safetensors and
PyTorch. Their first use installs 1.5 GB of packages from PyPI into /var/cache/trainfs-test-python.

trainfs      1 MDS and 4 OSTs (tools/minicluster) with default options: the client reads the local OSTs directly
trainfs-network
             the same with -o nolocal_reads: the client reads all data from the OSSs over loopback TCP
trainfs-async
             trainfs-network with -o async_dirops,writeback; only the rows that create or remove many files are measured
glusterfs, moosefs, cephfs, juicefs
             measured if installed, with their services stopped. Debian packages: glusterfs-server; moosefs-master,
             -chunkserver, -client; ceph-mon, -mgr, -osd, -mds, ceph-fuse. juicefs is not in Debian, and needs
             redis-server and minio
local        the underlying file system, without a server or a client; its caches are never cold
bare         a minimal FUSE file system (test/bench/bare.cc) that shows the cost of FUSE, of a flush for each create
             and unlink, and of a round trip to a server; only the basic rows are measured

With --replication, all data travels over loopback TCP, and only the sequential and the small-file rows run. Each run
first checks that the system stores as many copies as its name says. The defaults are --turns 3 --scale 0.5
--results bench-replication.json.

trainfs-3-copies, trainfs-1-copy
             1 MDS and 3 OSTs in 3 racks, with -o nolocal_reads
glusterfs-3-copies, moosefs-3-copies
             3 bricks with `replica 3`; 3 chunkservers with goal 3

With --keys, the order of the systems is reversed in every other turn, and the output ends with the lowest, median and
highest ratio of each row. The default is --results bench-keys.json.

trainfs-no-keys, trainfs-keys
             1 MDS and 4 OSTs with -o nolocal_reads, without keys and with `minicluster up --auth`
trainfs-encrypt
             trainfs-keys with -o encrypt; only the sequential rows and the access patterns are measured
trainfs-local-no-keys, trainfs-local-keys
             the first two with short-circuit reads; measured only if --only names them

With --server-cpu, the rows are the CPU time of all MDSs and OSSs for a create, for a lookup by a cold client, and for a
new file of 4 KiB, which includes its sync in the background. The defaults are --turns 7 --dir /dev/shm/trainfs-bench
--results bench-server-cpu.json.

trainfs-servers
             3 MDSs and 3 OSTs in 3 racks, with three copies and -o nolocal_reads

With --cpu, the rows are the CPU time of the leading MDS (`leader_*`), of the client and the OSSs for a large write
(`replicated_write_*`), of the client and a reader with 1 GiB of memory (`dataset_*`), and of the client and a program
that uses torch.distributed.checkpoint (`checkpoint_*`). No row drops the machine's page cache. The default is
--results bench-cpu.json.

trainfs-cpu  the trainfs of --site, without a delayed link

Microbenchmarks: ninja -C build test/bench/micro && build/test/bench/micro

Each run is saved to the results file when it ends. If the file exists, new runs are added, and the medians cover all.
"""

import argparse
import os
import signal
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import lineup
import report
import rows
from commands import BenchError
from cpu_system import TimedCluster
from saved import ROUND_TRIP, Results, machine
from site_systems import Site
from systems import TimedServers
from workloads import Plan, Run, training_python


def site_of(args: argparse.Namespace) -> Site | None:
    return Site(args.rtt_ms, drops_caches=not args.keep_caches) if args.site else None


def setup_of(args: argparse.Namespace) -> dict[str, str]:
    site = {ROUND_TRIP: f"{args.rtt_ms:g} ms", "caches": "kept" if args.keep_caches else "dropped"}
    return machine(args.dir) | (site if args.site else {})


def chosen_systems(args: argparse.Namespace) -> dict[str, lineup.Factory]:
    only = args.only.split(",") if args.only else []
    variants = [*lineup.variant_options(args.variant)]
    if site := site_of(args):
        return lineup.choose(lineup.at_site(site, args.variant), only, [lineup.SITE, *variants] if args.quick else [])
    if args.server_cpu:
        return lineup.choose({lineup.SERVERS: TimedServers}, only, [])
    if args.cpu:
        return lineup.choose({lineup.TIMED: TimedCluster}, only, [])
    if args.keys:
        return lineup.choose(lineup.with_and_without_keys(), only, [*lineup.FOR_KEYS])
    available = lineup.replicated() if args.replication else lineup.unreplicated(args.variant)
    preset = [*lineup.FOR_FLOORS] if args.floors else [lineup.NETWORK] if args.quick and not args.replication else []
    if preset:
        preset += variants
    return lineup.choose(available, only, preset)


def chosen_rows(args: argparse.Namespace, systems: dict[str, lineup.Factory]) -> tuple[list[str], str]:
    """Returns the selected rows that one of the systems can run, and the Python for the training rows."""
    possible = {row for name, make in systems.items() for row in make(name, Path(args.dir)).rows}
    selected = [row for row in rows.select(args.rows or "*") if row in possible]
    if not selected:
        raise BenchError("nothing to measure: none of the selected systems runs one of the selected rows")
    if not set(selected) & set(rows.WITH_TORCH):
        return selected, ""
    lineup.notice("preparing the libraries of the training rows; the first time, this takes a few minutes")
    try:
        return selected, training_python()
    except BenchError as error:
        if args.rows or args.floors:
            raise
        lineup.notice(f"leaving out the rows that need them: {error}")
        return [row for row in selected if row not in rows.WITH_TORCH], ""


def turns(args: argparse.Namespace) -> Iterator[str]:
    """Yields a description of each turn. With --minutes, a turn starts if one of average length would end in time."""
    if not args.minutes:
        yield from (f"run {turn} of {args.turns}" for turn in range(1, args.turns + 1))
        return
    start, done = time.monotonic(), 0
    while not done or (time.monotonic() - start) * (done + 1) / done <= args.minutes * 60:
        done += 1
        yield f"run {done}"


def measure_all(args: argparse.Namespace) -> Results:
    if os.geteuid() != 0:
        raise BenchError("must run as root to start servers and mount file systems")
    directory = Path(args.dir).resolve()
    directory.mkdir(parents=True, exist_ok=True)
    systems = chosen_systems(args)
    if args.release:
        systems = lineup.with_release(systems, args.release, site_of(args))
    results = Results.begin(None if args.quick else args.results, setup_of(args), args.scale)
    selected, python = chosen_rows(args, systems)
    log_path = directory / f"quick-{os.getpid()}.log" if args.quick else Path(args.results + ".log")
    with open(log_path, "a") as log, tempfile.TemporaryDirectory(prefix="data.", dir=directory) as data:
        plan = Plan(selected, args.scale, python, Path(args.data or data).resolve(), log)
        for number, turn in enumerate(turns(args)):
            is_reversed = (args.keys or args.release) and number % 2
            for name, make in reversed(systems.items()) if is_reversed else systems.items():
                with tempfile.TemporaryDirectory(prefix=f"{name}.", dir=directory, ignore_cleanup_errors=True) as place:
                    run = Run(make(name, Path(place, "fs")), plan)
                    if not run.wanted:
                        continue
                    print(f"{time.strftime('%T')} {turn}: {name}", file=sys.stderr, flush=True)
                    try:
                        results.add(name, run.measure())
                    except BenchError as error:
                        raise BenchError(f"{name}: {error}; see the end of {log_path}") from None
    if args.quick:
        log_path.unlink()
    return results


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="bench", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    add = parser.add_argument
    add("--site", action="store_true", help="measure three copies over a link with a round-trip time, with cold disks")
    add("--loopback", action="store_true", help="measure one copy over loopback, with warm servers")
    add("--rtt-ms", type=float, default=0.5, metavar="MS", help="with --site: the round-trip time (default: 0.5)")
    add("--keep-caches", action="store_true", help="with --site: never drop the page cache, so the disks are not cold")
    add("--release", metavar="COMMIT|DIR/", help="also measure this release, or the programs in this build directory")
    add("--turns", type=int, default=5, metavar="N", help="number of runs of each system (default: 5)")
    add("--minutes", type=float, metavar="M", help="instead of --turns, make as many runs as fit into M minutes")
    add("--scale", type=float, default=1.0, metavar="F", help="multiply all sizes and counts by F (default: 1)")
    add("--only", default="", metavar="NAME,...", help="measure only these systems (default: all that are installed)")
    add(
        "--rows", metavar="ROW,...", help="measure only these rows: names, shell patterns, or groups such as `training`"
    )
    add(
        "--variant",
        action="append",
        default=[],
        metavar="NAME=OPTIONS",
        help="also measure trainfs with these mount options, as trainfs-NAME; may be repeated",
    )
    add("--floors", action="store_true", help="measure the systems that the floors refer to, with --turns 3")
    add("--quick", action="store_true", help="use no results file; the defaults are --turns 1 --only trainfs-network")
    add("--dir", default="/var/tmp/trainfs-bench", help="directory for the data of the systems (default: %(default)s)")
    add("--data", metavar="DIR", help="keep the generated data sets (4 GB at scale 1) in DIR, and reuse them")
    add("--results", metavar="FILE", help="file to save the results in (default on loopback: bench.json)")
    add("--show", metavar="FILE", help="print the results saved in FILE instead of measuring")
    add("--docs", metavar="DIR", help="write DIR/speed.md and DIR/speed.svg")
    add("--page", metavar="FILE", help="replace the generated tables in this Markdown file, and keep its other text")
    add("--replication", action="store_true", help="compare systems that store three copies")
    add("--keys", action="store_true", help="measure the cost of authentication and encryption")
    add("--server-cpu", action="store_true", help="measure the servers' CPU time for creates, lookups and small files")
    add("--cpu", action="store_true", help="measure the CPU time of dataset reads, replicated writes and the leader")
    modes = parser.parse_args()
    others = (modes.loopback, modes.replication, modes.keys, modes.floors)
    selections = (modes.only, modes.rows, modes.variant, modes.quick, modes.results, modes.page, modes.docs)
    at_site = modes.site or not any((*others, modes.server_cpu, modes.cpu, *selections))
    parser.set_defaults(site=at_site, results="bench-site.json" if at_site else "bench.json")
    if modes.replication:
        parser.set_defaults(turns=3, scale=0.5, results="bench-replication.json")
    if modes.keys:
        parser.set_defaults(results="bench-keys.json")
    if modes.server_cpu:
        parser.set_defaults(turns=7, dir="/dev/shm/trainfs-bench", results="bench-server-cpu.json")
    if modes.cpu:
        parser.set_defaults(results="bench-cpu.json")
    if modes.floors or modes.quick:
        parser.set_defaults(turns=1 if modes.quick else 3)
    args = parser.parse_args()
    if args.site and any(others):
        parser.error("--site cannot be combined with --loopback, --replication, --keys or --floors")
    if not args.site and (args.keep_caches or args.rtt_ms != parser.get_default("rtt_ms")):
        parser.error("--rtt-ms and --keep-caches require --site")
    if not 0 <= args.rtt_ms <= 100:
        parser.error("--rtt-ms must be from 0 to 100")
    if args.replication and (args.variant or args.floors or args.page or args.docs):
        parser.error("--replication cannot be combined with --variant, --floors, --page or --docs")
    if args.keys and (args.replication or args.variant or args.floors or args.page or args.docs):
        parser.error("--keys cannot be combined with --replication, --variant, --floors, --page or --docs")
    if args.server_cpu and any((args.site, *others, args.variant, args.page, args.docs)):
        parser.error("--server-cpu cannot be combined with another mode, --variant, --page or --docs")
    if args.cpu and any((args.site, *others, args.server_cpu, args.variant, args.page, args.docs)):
        parser.error("--cpu cannot be combined with another mode, --variant, --page or --docs")
    if args.minutes is not None and not args.minutes > 0:
        parser.error("--minutes must be greater than 0")
    if args.turns < 1 or not 0 < args.scale <= 1000:
        parser.error("--turns must be at least 1, and --scale greater than 0 and at most 1000")
    return args


def main() -> None:
    args = parse_arguments()
    os.umask(0o022)  # One row reads as another user.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # The exception unmounts the system on its way out.
    try:
        if args.page and not args.show:
            report.read_page(args.page, args.site)  # Reject a wrong file before the long measurement.
        results = Results.read(args.show) if args.show else measure_all(args)
        print(report.terminal(results))
        if args.docs:
            report.write(results, args.docs)
        if args.page:
            report.update_page(results, args.page)
    except (BenchError, OSError, ValueError) as error:
        sys.exit(f"bench: {error}")
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
