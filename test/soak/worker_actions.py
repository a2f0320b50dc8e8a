"""Processes of the library that rest and die. `python3 -m soak.worker_actions` is such a process."""

import os
import signal
import subprocess
import sys
import time

import trainfs

from . import machine
from .actions import FileAction
from .base import TIMEOUT_SECONDS, Failure, execute

REST_SECONDS = 11  # after which a session is idle


class RestingWorker(FileAction):
    """A worker reads a file and rests, must then see the file's replacement, and kills itself."""

    share = 0.3  # its rest delays the other actions

    def perform(self):
        library = machine.plain_library("src/library/libtrainfs.so.1")
        hosts, log = self.cluster.source.partition(":/")[0], self.cluster.logs / f"library-{self.name}.log"
        command = [sys.executable, "-BS", "-m", __name__, self.label, hosts, self.cluster.key("client"), log]
        self.replace("old")
        with subprocess.Popen(
            command, env=os.environ | {"TRAINFS_LIBRARY": str(library)}, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        ) as worker:
            try:
                worker.stdout.readline()
                time.sleep(self.random.choice([0, REST_SECONDS]))
                self.replace("new")
                seen = worker.communicate(b"\n", TIMEOUT_SECONDS)[0]
            finally:
                worker.kill()
        if seen != b"old new\n":
            raise Failure(f"the worker has read {seen} from its open file and from {self.label}, should be old and new")
        execute("rm", self.mount / self.label)

    def replace(self, text):
        names = [mount.name for mount in self.run.mounts if mount.name != "user-mount"]
        with self.run.claim(names, self.random) as name, self.run.unsynced_writes:
            self.say(f"writes {self.label} on {name}")
            script = 'printf %s "$1" >"$2.next" && sync "$2.next" && mv "$2.next" "$2" && sync "${2%/*}"'
            execute("sh", "-c", script, "sh", text, self.run.dir / name / self.label)


def work(label, hosts, key, log):
    volume = trainfs.Volume(hosts.split(","), "trainfs", log_file=log, key=key, connect_timeout=60).mount()
    held = volume.fopen(label)
    print(flush=True)
    sys.stdin.readline()
    print(held.read().decode(), volume.read_many([label])[0].decode(), flush=True)
    os.kill(os.getpid(), signal.SIGKILL)


if __name__ == "__main__":
    work(*sys.argv[1:])
