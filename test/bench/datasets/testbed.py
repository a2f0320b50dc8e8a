"""A cluster behind a bridge: one MDS, and four nodes with an OST each. It has the samples loose and packed."""

import contextlib
import json
import multiprocessing
import os
import random
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import trainfs
from networks import PORT, Networks

ROOT = Path(__file__).resolve().parents[3]
SAMPLE_BYTES = 100 << 10
CLASSES = 20


def do(*command):
    return subprocess.run(list(map(str, command)), check=True, stdout=subprocess.PIPE, text=True).stdout


def in_processes(function, arguments):
    """Forks a process for each argument, and returns their results."""
    context = multiprocessing.get_context("fork")
    pipes = [context.Pipe(duplex=False) for _ in arguments]
    run = lambda sender, argument: sender.send(function(argument))  # noqa: E731
    children = [context.Process(target=run, args=[pipe[1], each]) for pipe, each in zip(pipes, arguments, strict=True)]
    for child, (_, sender) in zip(children, pipes, strict=True):
        child.start()
        sender.close()
    for child in children:
        child.join()
        assert child.exitcode == 0, "a reader has failed"
    return [receiver.recv() for receiver, _ in pipes]


def sample_number(data):
    """Checks the length, and the number that a sample has at both ends."""
    assert len(data) == SAMPLE_BYTES and data[:8] == data[-8:]
    return int.from_bytes(data[:8], "little")


class Testbed(contextlib.ExitStack):
    def __init__(self, work):
        super().__init__()
        self.work, self.cluster = Path(work), Path(work, "cluster")
        self.names = []

    def __enter__(self):
        super().__enter__()
        with contextlib.ExitStack() as undo:
            do("ip", "link", "set", "lo", "up")
            self.networks = Networks(self.cluster, 1, 1, 4, do)
            undo.callback(self.networks.remove)
            plan = json.loads((self.cluster / "minicluster.json").read_text())
            plan["nodes"]["mds0"]["racks"] = 1  # names the nodes node0 to node3
            (self.cluster / "minicluster.json").write_text(json.dumps(plan))
            undo.callback(do, ROOT / "tools/minicluster", "down", self.cluster)
            do(ROOT / "tools/minicluster", "up", self.cluster, "--no-manager")
            self.push(undo.pop_all())
        self.host = f"{self.networks.nodes['mds0']['host']}:{PORT}"
        self.url = f"trainfs://{self.host}/trainfs"
        self.server_pids = [
            int(do(ROOT / "tools/minicluster", "pid", self.cluster, each)) for each in self.networks.nodes
        ]
        return self

    @contextlib.contextmanager
    def mount(self, node=None, options=""):
        """A new client, so its caches are cold. With `node`, it runs beside that OST."""
        path = self.work / f"mnt{'' if node is None else node}"
        path.mkdir(exist_ok=True)
        enter = [] if node is None else self.networks.nodes[f"ost{node}"]["run_by"]
        options = f"noatime,log_file={path}.log,node={'client' if node is None else f'node{node}'},{options}"
        do(*enter, ROOT / "build/src/fuse_client/trainfs-client", "-o", options, f"{self.host}:/trainfs", path)
        try:
            yield path
        finally:
            do("umount", path)

    def warm_osts(self):
        """Brings the objects into the page cache. All nodes share one disk, which must not be what is measured."""
        buffer = bytearray(1 << 20)
        for directory, _, names in os.walk(self.cluster):
            for path in filter(Path.is_file, (Path(directory, name) for name in names)):
                with contextlib.suppress(FileNotFoundError), path.open("rb", buffering=0) as file:
                    while file.readinto(buffer):
                        pass

    def write_samples(self, count):
        self.names = [f"class{number % CLASSES}/{number:07}.jpg" for number in range(count)]
        filler = random.randbytes(SAMPLE_BYTES - 16)

        def write(number):
            with volume.fopen(f"loose/{self.names[number]}", "w") as file:
                file.write(filler.join([number.to_bytes(8, "little")] * 2))

        with trainfs.Volume(self.host, "trainfs") as volume, ThreadPoolExecutor(16) as pool:
            volume.set_layout("/", "stripe_count=1 copies=1")
            for number in range(CLASSES):
                volume.makedirs(f"loose/class{number}")
            list(pool.map(write, range(count)))
        with self.mount() as path:
            print(do("tfs", "pack", path / "loose", path / "packed"), flush=True)
        os.sync()
