"""The checks of hot_file_is_spread.sh. The arguments are three mounts."""

import contextlib
import json
import os
import re
import resource
import subprocess
import sys
import threading
import time
import urllib.request
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import trainfs

MOUNTS, CLUSTER = sys.argv[1:], Path(os.environ["CLUSTER"])
OSTS, COPIES, WORKERS, MIB = 6, 3, 4, 1 << 20
MODEL, CONTENT = "/models/.snapshots/first/a model", Path(os.environ["WORK"], "model").read_bytes()
FIRST_OBJECT_BYTES = 64 * MIB
NODES = json.loads((CLUSTER / "minicluster.json").read_text())["nodes"]
DIRECT = urllib.request.build_opener(urllib.request.ProxyHandler({}))


def connect():
    return trainfs.Volume(os.environ["MDS"], "trainfs", local_reads=False)


def bytes_read():
    """By OST and worker."""
    counts = Counter()
    for index in range(OSTS):
        with DIRECT.open(f"http://127.0.0.1:{NODES[f'ost{index}']['metrics']}/metrics", timeout=30) as page:
            text = page.read().decode()
        for worker, value in re.findall(r'^trainfs_oss_read_bytes_total\{.*worker="(\d+)".*\} (\S+)$', text, re.M):
            counts[index, int(worker)] = float(value)
    assert len(counts) == OSTS * WORKERS
    return counts


def read_by_library(volume, length):
    with volume.fopen(MODEL, "rb") as file:
        assert file.read(length) == CONTENT[:length]


def read_by_mount(mount, length):
    command = ["dd", f"if={mount}{MODEL}", "iflag=direct", "bs=1M", f"count={length // MIB}", "status=none"]
    assert subprocess.run(command, capture_output=True, check=True).stdout == CONTENT[:length]


def read_at_once(read, clients, length):
    with ThreadPoolExecutor(len(clients)) as pool:
        list(pool.map(lambda client: read(client, length), clients))


def await_spread(read, clients, length, places):
    """Repeats the reads until that many workers have each sent a third of an even share. At first the object may be
    unsettled, so that only the head serves it.
    """
    deadline = time.monotonic() + 120
    while True:
        before = bytes_read()
        for _ in range(2):
            read_at_once(read, clients, length)
        sent = bytes_read() - before
        if sum(count >= sent.total() / places / 3 for count in sent.values()) == places:
            return
        assert time.monotonic() < deadline, f"fewer than {places} workers share the reads: {sent}"


def diagnose(volumes):
    """The doctor judges files by the reports of the last two seconds. So each process reads steadily, in calls that are
    short even on a busy machine.
    """
    stop, piece_bytes = threading.Event(), 4 * MIB

    def load(volume):
        while not stop.is_set():
            with volume.fopen(MODEL, "rb") as file:
                for start in range(0, len(CONTENT), piece_bytes):
                    assert file.read(piece_bytes) == CONTENT[start : start + piece_bytes]

    with ThreadPoolExecutor(len(volumes)) as pool:
        loading = [pool.submit(load, volume) for volume in volumes]
        try:
            report = subprocess.run(["tfs", "doctor", "--json", MOUNTS[0]], stdout=subprocess.PIPE, check=False).stdout
        finally:
            stop.set()
        for each in loading:
            each.result()
    return [finding for finding in json.loads(report)["findings"] if finding["check"] == "striping"]


def connections_opened():
    lines = Path("/proc/net/snmp").read_text().splitlines()
    names, values = (line.split() for line in lines if line.startswith("Tcp:"))
    return int(values[names.index("ActiveOpens")])


def data_ports():
    """Of this process's connections to OSSs."""
    command = ["ss", "-Htnp", "state", "established", f"dport >= :2000 and dport < :{2000 + OSTS * WORKERS}"]
    lines = subprocess.run(command, capture_output=True, text=True, check=True).stdout.splitlines()
    return sorted(int(line.split()[3].rpartition(":")[2]) for line in lines if f"pid={os.getpid()}," in line)


def check_connections():
    limits = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (64, limits[1]))  # 16 connections for 24 ports
    paths = [f"/small{number}" for number in range(120)]
    with connect() as volume:
        for path in paths:
            with volume.fopen(path, "wb") as file:
                file.write(path.encode())
        volume.read_many(paths)
        ports, before = data_ports(), connections_opened()
        assert [(port - 2000) // WORKERS for port in ports] == list(range(OSTS)), ports
        for _ in range(3):
            assert [bytes(data) for data in volume.read_many(paths)] == [path.encode() for path in paths]
        assert data_ports() == ports
        assert connections_opened() - before < OSTS  # the servers may connect to each other meanwhile
    resource.setrlimit(resource.RLIMIT_NOFILE, limits)


def main():
    print("-- mounts", flush=True)
    await_spread(read_by_mount, MOUNTS, FIRST_OBJECT_BYTES, COPIES * WORKERS)
    with contextlib.ExitStack() as stack:
        # A process sends only a few large requests. The load is even over a full rotation of sessions.
        volumes = [stack.enter_context(connect()) for _ in range(COPIES * WORKERS)]
        print("-- the library", flush=True)
        await_spread(read_by_library, volumes, FIRST_OBJECT_BYTES, COPIES * WORKERS)
        print("-- tfs doctor", flush=True)
        findings = diagnose(volumes)
        assert [finding["target"] for finding in findings] == [MOUNTS[0] + MODEL], findings
        subprocess.run(findings[0]["remedy"], shell=True, check=True)
        await_spread(read_by_library, volumes, len(CONTENT), OSTS * WORKERS)
        assert diagnose(volumes) == []
    print("-- connections", flush=True)
    check_connections()


main()
