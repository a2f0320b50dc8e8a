"""Fills the bucket, runs the systems in alternation, and prints the tables. Its argument has main.py's options."""

import collections
import json
import os
import random
import shutil
import statistics
import sys
import time
import urllib.request
import zlib
from pathlib import Path

from testbed import CLASSES, SAMPLE_BYTES, do, in_processes

from systems import BUILD, COPIES, PEERS, PROXY, SYSTEMS, WORK

GOAL = 2
BLOCK_BYTES = 1 << 20
TAG_BYTES = 32
SETTLE_SECONDS = 6  # The OSTs settle each new object after 5 s, which must not slow the next system down.
NOISE = memoryview(random.Random(1).randbytes(2 * BLOCK_BYTES))
TICKS = os.sysconf("SC_CLK_TCK")
COUNTERS = ["list", "head", "get", "all", "bytes"]
COLUMNS = {"list": "LIST", "head": "HEAD", "get": "GET", "all": "all requests", "downloaded": "MiB from S3"}


def blocks(key, size):
    """Yields the two parts of each block of an object: a tag with its key and offset, and noise that depends on it."""
    for offset in range(0, size, BLOCK_BYTES):
        tag = f"{key} {offset:x}".encode().ljust(TAG_BYTES)
        yield tag, NOISE[zlib.crc32(tag) % BLOCK_BYTES :][: min(size - offset, BLOCK_BYTES) - TAG_BYTES]


def upload(prefix, keys, size):
    top = WORK / "upload"
    for key in keys:
        (top / key).parent.mkdir(parents=True, exist_ok=True)
        with open(top / key, "wb") as file:
            file.writelines(part for block in blocks(key, size) for part in block)
    do(os.environ["TRAINFS_S3_HELPER"], os.environ["BENCH_BUCKET"], "put-tree", f"{prefix}/", top)
    shutil.rmtree(top)


def read_and_check(top, keys, size):
    buffer = bytearray(min(size, BLOCK_BYTES))
    for key in keys:
        with open(top / key, "rb") as file:
            for tag, noise in blocks(key, size):
                is_whole = file.readinto(buffer) == len(buffer)
                assert is_whole and buffer.startswith(tag) and buffer.endswith(noise), f"{top / key} has wrong data"
            assert not file.read(1), f"{top / key} is too long"


def list_files(top):
    """As ImageFolder does: one process, and no stat of a file."""
    return sorted(os.path.relpath(f"{path}/{name}", top) for path, _, names in os.walk(top) for name in names)


def proxy(command):
    with urllib.request.urlopen(f"{PROXY}/_control/{command}") as reply:
        return reply.read()


def cpu_seconds():
    """Of the whole machine, and of the S3 server with its proxy."""
    user, nice, system, _, _, irq, softirq = map(int, Path("/proc/stat").read_text().split()[1:8])
    pids = os.environ["BENCH_S3_PIDS"].split()
    fields = [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids]
    return (user + nice + system + irq + softirq) / TICKS, sum(int(each[11]) + int(each[12]) for each in fields) / TICKS


def one_pass(system, keys, size, readers, turn):
    """A new node lists the files and reads each once. All systems get the same order in a turn."""
    order = random.Random(turn).sample(keys, len(keys))
    with system.node() as attach:
        os.sync()
        proxy("reset")
        (machine, server), begun = cpu_seconds(), time.monotonic()
        top = attach()
        found = list_files(top)
        listed = time.monotonic()
        assert found == keys, f"{system.name} lists other files than the bucket has"
        in_processes(lambda number: read_and_check(top, order[number::readers], size), range(readers))
        seconds, (machine_after, server_after) = time.monotonic() - begun, cpu_seconds()
        result = {name: int(proxy(f"count?name={name}")) for name in COUNTERS}
    system.check_copies(keys[0])
    times = {"seconds": seconds, "listing": listed - begun}
    cpu = {"cpu": machine_after - machine, "server_cpu": server_after - server}
    return result | times | cpu | {"downloaded": result["bytes"] / (1 << 20)}


def alternate(options, prefix, keys, size, readers, nodes, pause=0):
    """Returns the results by node, system and turn."""
    proxy(f"delay?ms={options['delay_ms']}")
    runs = [collections.defaultdict(list) for _ in range(nodes)]
    for turn in range(options["turns"]):
        first = turn % len(SYSTEMS)
        for make in SYSTEMS[first:] + SYSTEMS[:first]:
            with make(prefix, options) as system:
                for node in range(nodes):
                    result = one_pass(system, keys, size, readers, turn)
                    runs[node][system.name].append(result)
                    step = f"{prefix}, turn {turn + 1}, {system.name}, node {node + 1}"
                    print(f"{step}: {result['seconds']:.2f} s", file=sys.stderr, flush=True)
            if make not in PEERS:
                time.sleep(pause)
    return runs


def report(title, runs, amount, unit, has_goal):
    heads = [title, unit, "s", "link and listing, s", *COLUMNS.values(), "all CPU, s", "S3 server's CPU, s"]
    print(f"\n| {' | '.join(heads)} |\n| --- |" + " ---: |" * (len(heads) - 1))
    seconds = {}
    for name, results in runs.items():
        median = {key: statistics.median(each[key] for each in results) for key in results[0]}
        seconds[name] = median["seconds"]
        cells = [name, f"{amount / median['seconds']:,.0f}", f"{median['seconds']:.2f}", f"{median['listing']:.2f}"]
        cells += [*(f"{median[key]:,.0f}" for key in COLUMNS), f"{median['cpu']:.1f}", f"{median['server_cpu']:.1f}"]
        print(f"| {' | '.join(cells)} |")
    print()
    for peer in PEERS:
        pairs = zip(runs[peer.name], runs["trainfs"], strict=True)
        ratios = [theirs["seconds"] / ours["seconds"] for theirs, ours in pairs]
        notes = f"turns: {min(ratios):.2f} to {max(ratios):.2f}" + (f"; goal: at least {GOAL}" if has_goal else "")
        print(f"* trainfs : {peer.name}: {seconds[peer.name] / seconds['trainfs']:.2f} ({notes})", flush=True)


def samples(options):
    keys = sorted(f"class{number % CLASSES}/{number:07}.jpg" for number in range(options["samples"]))
    upload("samples", keys, SAMPLE_BYTES)
    for factor in [1] if options["quick"] else [1, 4]:
        readers = factor * options["readers"]
        [runs] = alternate(options, "samples", keys, SAMPLE_BYTES, readers, 1, SETTLE_SECONDS)
        report(f"first epoch, {len(keys):,} x 100 KiB, {readers} readers", runs, len(keys), "files/s", factor == 1)


def shards(options):
    keys, mib = [f"{number:07}.tar" for number in range(options["shards"])], options["shard_mib"]
    upload("shards", keys, mib << 20)
    readers = min(options["readers"], len(keys))
    for node, runs in zip(["first", "second"], alternate(options, "shards", keys, mib << 20, readers, 2), strict=True):
        title = f"{node} node, {len(keys)} x {mib} MiB, {readers} readers"
        report(title, runs, len(keys) * mib, "MiB/s", node == "second")


def optimization():
    try:
        settings = json.loads((BUILD / "meson-info/intro-buildoptions.json").read_text())
    except FileNotFoundError:
        return "unknown"
    return next(each["value"] for each in settings if each["name"] == "optimization")


def describe(options):
    print(f"* Machine: {len(os.sched_getaffinity(0))} CPUs for all clients and servers, load {os.getloadavg()[0]:.1f}")
    print(f"* S3: SeaweedFS on loopback, behind a proxy that delays each request by {options['delay_ms']} ms")
    print(
        f"* {do(BUILD / 'tools/tfs/tfs', '--version').strip()}, optimization level {optimization()}: 3 MDSs, 3 OSTs,"
        f" {COPIES} copies, keys, write-behind and one agent, on loopback and one disk; `-o nolocal_reads`"
    )
    for peer in PEERS:
        version = do(peer.name, "--version").splitlines()[0]
        print(f"* {version}, with a disk cache: `{' '.join(peer.flags(options))}`")
    print(f"* Medians of {options['turns']} turns in rotating order; each pass has a new mount and checks every byte")
    sys.stdout.flush()


def main(options):
    describe(options)
    for case in samples, shards:
        if options["case"] in (None, case.__name__):
            case(options)


main(json.loads(sys.argv[1]))
