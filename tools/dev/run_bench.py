"""Benchmarks trainfs and other file systems on this machine, and compares them by ratio.

  bench [--turns N] [--scale F] [--only NAME,...] [--variant NAME=MOUNT_OPTIONS]... [--dir DIR] [--results FILE]
  bench --replication ...             compare replicated systems instead; about five minutes
  bench --show FILE                   print saved results
  bench ... --docs DIR                also write a report, DIR/speed.md, and its chart, DIR/speed.svg
  bench ... --page docs/performance.md
                                      also replace the generated tables of that page

The systems run in alternation. A run starts a system empty, runs the workloads of test/bench/fsbench, reads a large file with
more access patterns, writes one file from four threads, and removes the system. Each result is the median of the runs.
docs/performance.md defines the rows. Run it as root on an idle machine. One run of one system takes a minute or two.

trainfs      1 MDS and 4 OSTs (tools/minicluster) with default options: the client reads the local OSTs directly
trainfs-network
             the same with -o nolocal_reads: the client reads all data from the OSSs over loopback TCP
trainfs-passthrough
             the same with -o ro,passthrough; only the cold sequential reads are measured
glusterfs, moosefs, cephfs, juicefs
             measured if installed, with their services stopped. Debian packages: glusterfs-server; moosefs-master,
             -chunkserver, -client; ceph-mon, -mgr, -osd, -mds, ceph-fuse. juicefs is not in Debian, and needs redis-server and minio
local        the underlying file system, without a server or a client; its caches are never cold
bare         a minimal FUSE file system (test/bench/bare.cc) that shows the cost of FUSE, of a flush for each create and unlink,
             and of a round trip to a server

With --replication, all data travels over loopback TCP, and only the sequential and the small-file workloads run. Each run first
checks that the system stores as many copies as its name says. The defaults are --turns 3 --scale 0.5 --results bench-replication.json.

trainfs-3-copies, trainfs-1-copy
             1 MDS and 3 OSTs in 3 racks, with -o nolocal_reads
glusterfs-3-copies, moosefs-3-copies
             3 bricks with `replica 3`; 3 chunkservers with goal 3

Microbenchmarks: ninja -C build test/bench/micro && build/test/bench/micro

Each run is saved to the results file when it ends. If the file exists, new runs are added, and the medians cover all of them.
"""
import argparse
import contextlib
import json
import os
import runpy
import shlex
import shutil
import signal
import subprocess
import sys
import tempfile
import uuid

import bench_report
from bench_results import Results, machine

TOOLS = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
BENCH = os.path.join(os.path.dirname(TOOLS), "test/bench")
PEERS = {  # name -> programs that it needs
    "glusterfs": ("glusterd", "gluster", "mount.glusterfs"),
    "moosefs": ("mfsmaster", "mfschunkserver", "mfsmount"),
    "cephfs": ("ceph-mon", "ceph-mgr", "ceph-osd", "ceph-mds", "ceph-fuse"),
    "juicefs": ("juicefs", "redis-server", "minio")}
PATH = os.environ.get("PATH", "") + ":/usr/local/sbin:/usr/sbin:/sbin"
MARK = "TRAINFS_BENCH"  # in the environment of every process of a system: whose CPU time counts
DEPS = os.environ.get("TRAINFS_DEPS", "/opt/trainfs-deps")
GIB = 1 << 30
CHUNK = 1 << 20
READAHEAD_KB = 4096  # as trainfs has it
fio = runpy.run_path(os.path.join(BENCH, "fsbench"))["fio"]


class Failure(Exception):
    """What went wrong, in words for the user."""


def run(command, log, **environment):
    done = subprocess.run(command, stdin=subprocess.DEVNULL, stdout=log, stderr=log,
                          env={**os.environ, "PATH": PATH, **environment})
    if done.returncode:
        raise Failure(f"{' '.join(command)} failed")


class System:
    """A file system that is started, mounted at `mount` and removed; all it has is in `dir`."""

    def __init__(self, name, directory):
        self.name, self.dir = name, directory
        self.mount = os.path.join(directory, "mount")
        self.environment = {"PEER_STATE": os.path.join(directory, "state"), MARK: name}

    def command(self, verb):
        return [os.path.join(BENCH, "peers", self.name), verb, self.mount]

    def up(self, log):
        os.makedirs(self.mount)
        run(self.command("up"), log, **self.environment)

    def remount_command(self):
        """For a shell; None: it has no client whose caches could be emptied."""
        return shlex.join(["env", *(f"{name}={value}" for name, value in self.environment.items()), *self.command("remount")])

    def down(self, log):
        with contextlib.suppress(Failure):
            run(self.command("down"), log, **self.environment)
        if os.path.ismount(self.mount):
            raise Failure(f"{self.name} is still mounted at {self.mount}")
        shutil.rmtree(self.dir, ignore_errors=True)

    def remount(self, log):
        if command := self.remount_command():
            run(["sh", "-c", command], log)

    def rows(self, scale, log):
        return fsbench(self, scale, log) | ways_of_reading(self, scale, log) | checkpoint(self, scale)

    def cpu_seconds(self):
        """Of its processes that there are."""
        mark, ticks = f"{MARK}={self.name}".encode(), 0
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError), open(f"/proc/{pid}/environ", "rb") as environment:
                if mark in environment.read().split(b"\0"):
                    with open(f"/proc/{pid}/stat") as stat:
                        fields = stat.read().rpartition(")")[2].split()
                    ticks += int(fields[11]) + int(fields[12])  # utime and stime
        return ticks / os.sysconf("SC_CLK_TCK")


class Trainfs(System):
    def __init__(self, name, directory, options=""):
        super().__init__(name, directory)
        self.options = ["-o", options] if options else []

    def command(self, verb):
        cluster = [os.path.join(TOOLS, "minicluster"), verb, os.path.join(self.dir, "cluster")]
        return cluster + {"up": ["--mount", self.mount, *self.options], "remount": [self.mount], "down": []}[verb]


class Passthrough(Trainfs):
    """Read-only, so another mount writes what fsbench would."""

    def __init__(self, name, directory):
        super().__init__(name, directory, "ro,passthrough,local_reads")

    def rows(self, scale, log):
        writer = Trainfs(self.name, self.dir)
        writer.mount += "-writing"
        writer.up(log)
        size = write_large(os.path.join(writer.mount, "large"), 2 * scale)
        return {f"seq_read_{readers}_cold_client":
                cold_read(self, log, bs="1M", numjobs=readers, size=size // readers, offset_increment=size // readers)
                for readers in (1, 4)}


class Local(System):
    def up(self, log):
        os.makedirs(self.mount)

    def remount_command(self):
        return None

    def down(self, log):
        shutil.rmtree(self.dir, ignore_errors=True)


class Bare(System):
    """Its process mounts again by itself, and keeps the names."""

    def command(self, verb):
        mount, pid = shlex.quote(self.mount), shlex.quote(os.path.join(self.dir, "pid"))
        start = shlex.join([os.path.join(self.dir, "bare"), os.path.join(self.dir, "data"), self.mount])
        settle = (f"for i in $(seq 1000); do mountpoint -q {mount} && break; sleep 0.01; done; "
                  f"echo {READAHEAD_KB} > /sys/class/bdi/$(mountpoint -d {mount})/read_ahead_kb")
        return ["sh", "-c", {"up": f"{start} & echo $! > {pid}; {settle}",
                             "remount": f"umount {mount} || exit; {settle}",
                             "down": f"kill -KILL $(cat {pid}); umount {mount}"}[verb]]

    def up(self, log):
        os.makedirs(os.path.join(self.dir, "data"))
        build = shlex.join(["clang++-19", "-std=c++20", "-O2", os.path.join(BENCH, "bare.cc"), "-o", os.path.join(self.dir, "bare")])
        run(["sh", "-c", f"{build} $(pkg-config --cflags --libs --static fuse3)"], log, PKG_CONFIG_PATH=f"{DEPS}/lib/pkgconfig")
        super().up(log)


class Replicated(System):
    """A peer that stores `copies` copies of all data."""

    def __init__(self, name, directory, copies=3):
        super().__init__(name, directory)
        self.copies = copies
        self.environment["PEER_COPIES"] = str(copies)

    def command(self, verb):
        return [os.path.join(BENCH, "peers", self.name.partition("-")[0]), verb, self.mount]

    def rows(self, scale, log):
        if (stored := self.stored_copies()) != self.copies:
            raise Failure(f"it stores {stored} copies of a file instead of {self.copies}")
        return fsbench(self, scale, log, "--throughput")

    def stored_copies(self):
        """Writes a unique text, and counts the servers' files that contain it. Hard links count once."""
        text = uuid.uuid4().hex
        with open(os.path.join(self.mount, "probe"), "wb", buffering=0) as file:
            file.write(text.encode().ljust(CHUNK))
            os.fsync(file.fileno())
        found = subprocess.run(["grep", "-rlF", text, self.environment["PEER_STATE"]], capture_output=True, text=True)
        return len({os.stat(path).st_ino for path in found.stdout.splitlines()})


class ReplicatedTrainfs(Replicated):
    def command(self, verb):
        options = {"up": ["--osts", "3", "--racks", "3", "--mount", self.mount, "-o", "nolocal_reads"],
                   "remount": [self.mount], "down": []}
        return [os.path.join(TOOLS, "minicluster"), verb, self.environment["PEER_STATE"], *options[verb]]

    def rows(self, scale, log):
        tfs = runpy.run_path(os.path.join(TOOLS, "minicluster"))["program"]("tfs")
        run([tfs, "setstripe", "--copies", str(self.copies), self.mount], log)
        run([tfs, "health", "--wait", "60", self.mount], log)
        return super().rows(scale, log)


# ---- one turn ----

def fsbench(system, scale, log, *options):
    work = os.path.join(system.mount, "fsbench")
    os.mkdir(work)
    with tempfile.NamedTemporaryFile() as file:
        remount = system.remount_command()
        run([sys.executable, os.path.join(BENCH, "fsbench"), work, "--scale", str(scale), "--json", file.name, *options,
             *(["--remount", remount] if remount else [])], log)
        return json.load(file)["rows"]


def write_large(path, gibibytes):
    """Returns its size."""
    chunk = os.urandom(CHUNK)
    with open(path, "wb", buffering=0) as file:
        size = sum(file.write(chunk) for _ in range(max(4, int(GIB * gibibytes) // CHUNK)))
        os.fsync(file.fileno())
    return size


def bandwidth(system, file, direction, **options):
    try:
        job = fio(system.mount, direction, filename=os.path.join(system.mount, file), **options)
    except RuntimeError as error:
        raise Failure(error)
    return {"value": round(job[direction]["bw_bytes"] / 1e6, 2), "unit": "MB/s"}


def read_large(system, rw="read", **options):
    return bandwidth(system, "large", "read", rw=rw, **options)


def cold_read(system, log, **options):
    system.remount(log)
    return read_large(system, **options)


def ways_of_reading(system, scale, log):
    """Each with empty caches of the client, and without advice to the kernel."""
    size = write_large(os.path.join(system.mount, "large"), scale)
    system.remount(log)
    before = system.cpu_seconds()
    rows = {"plain_read_cold_client": read_large(system, bs="1M", fadvise_hint=0)}
    if system.remount_command():
        rows["cpu_per_gb_read"] = {"value": round((system.cpu_seconds() - before) / (size / 1e9), 3), "unit": "CPU s/GB"}
    return rows | {
        "mmap_read_cold_client": cold_read(system, log, bs="1M", ioengine="mmap", fadvise_hint=0),
        "strided_64k_cold_client": cold_read(system, log, rw="read:448k", bs="64k", io_size=size // 8, fadvise_hint=0)}


def checkpoint(system, scale):
    """Four writers, each with a quarter of one file."""
    part = max(1, int(GIB * scale) // 8 // CHUNK) * CHUNK
    return {"one_file_write_4_fsync": bandwidth(system, "checkpoint", "write", rw="write", bs="1M", numjobs=4, size=part,
                                                offset_increment=part, end_fsync=1)}


def measure(system, scale, log):
    """Rows of one turn: name -> value and unit."""
    system.up(log)
    try:
        return system.rows(scale, log)
    finally:
        system.down(log)


# ---- all turns ----

def variants(args):
    for variant in args.variant:
        name, equals, options = variant.partition("=")
        if not name or not equals:
            raise Failure(f"--variant {variant}: expected NAME=MOUNT_OPTIONS")
        yield f"trainfs-{name}", options


def chosen(args):
    """name -> what makes that system from its name and directory."""
    made = {"trainfs": Trainfs, "trainfs-passthrough": Passthrough}
    for name, options in [("trainfs-network", "nolocal_reads"), *variants(args)]:
        made[name] = lambda name, directory, options=options: Trainfs(name, directory, options)
    for name, programs in PEERS.items():
        if all(shutil.which(program, path=PATH) for program in programs):
            made[name] = System
    made["local"] = Local
    made["bare"] = Bare
    if args.replication:
        peers = {f"{name}-3-copies": Replicated for name in ("glusterfs", "moosefs") if name in made}
        made = {"trainfs-3-copies": ReplicatedTrainfs,
                "trainfs-1-copy": lambda name, directory: ReplicatedTrainfs(name, directory, copies=1), **peers}
    wanted = args.only.split(",") if args.only else list(made)
    for name in wanted:
        if name not in made:
            raise Failure(f"{name} is not installed" if name in PEERS else f"unknown system {name}; choose from: "
                          + ", ".join(made))
    return {name: made[name] for name in wanted}


def measure_all(args):
    if os.geteuid() != 0:
        raise Failure("must run as root to start servers and mount file systems")
    systems = chosen(args)
    os.makedirs(args.dir, exist_ok=True)
    results = Results.begin(args.results, machine(args.dir), args.scale)
    log_name = args.results + ".log"
    with open(log_name, "a") as log:
        for turn in range(1, args.turns + 1):
            for name, make in systems.items():
                print(f"run {turn} of {args.turns}: {name}", file=sys.stderr, flush=True)
                with tempfile.TemporaryDirectory(prefix=f"{name}.", dir=args.dir, ignore_cleanup_errors=True) as place:
                    try:
                        results.add(name, measure(make(name, os.path.join(place, "fs")), args.scale, log))
                    except Failure as failure:
                        raise Failure(f"{name}: {failure}; see the end of {log_name}")
    return results


def parse():
    parser = argparse.ArgumentParser(prog="bench", description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--turns", type=int, default=5, metavar="N", help="number of runs of each system (default: 5)")
    parser.add_argument("--scale", type=float, default=1.0, metavar="F", help="multiply all sizes and counts by F (default: 1)")
    parser.add_argument("--only", default="", metavar="NAME,...", help="measure only these systems (default: all that are installed)")
    parser.add_argument("--variant", action="append", default=[], metavar="NAME=OPTIONS",
                        help="also measure trainfs with these mount options, as trainfs-NAME; may be repeated")
    parser.add_argument("--dir", default="/var/tmp/trainfs-bench", help="directory for the data of the systems (default: %(default)s)")
    parser.add_argument("--results", default="bench.json", metavar="FILE", help="JSON file to save the results in (default: %(default)s)")
    parser.add_argument("--show", metavar="FILE", help="print the results saved in FILE instead of measuring")
    parser.add_argument("--docs", metavar="DIR", help="write DIR/speed.md and DIR/speed.svg")
    parser.add_argument("--page", metavar="FILE", help="replace the generated tables in this Markdown file, and keep its other text")
    parser.add_argument("--replication", action="store_true", help="compare systems that store three copies")
    if parser.parse_args().replication:
        parser.set_defaults(turns=3, scale=0.5, results="bench-replication.json")
    args = parser.parse_args()
    if args.replication and (args.variant or args.page or args.docs):
        parser.error("--replication cannot be combined with --variant, --page or --docs")
    if args.turns < 1 or not 0 < args.scale <= 1000:
        parser.error("--turns must be at least 1, and --scale greater than 0 and at most 1000")
    return args


def main():
    args = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # so that nothing stays mounted
    try:
        if args.page:
            bench_report.read_page(args.page)  # Reject a wrong file before the long measurement.
        results = Results.read(args.show) if args.show else measure_all(args)
        print(bench_report.table(results))
        if args.docs:
            bench_report.write(results, args.docs)
        if args.page:
            bench_report.update_page(results, args.page)
    except (Failure, OSError, ValueError) as failure:
        sys.exit(f"bench: {failure}")
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
