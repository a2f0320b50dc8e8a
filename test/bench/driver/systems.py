"""The file systems that can be measured: how each one is started, remounted and removed."""

import contextlib
import ctypes
import os
import shlex
import shutil
import subprocess
import sys
import time
import uuid
from pathlib import Path
from typing import TextIO

from commands import BENCH, MINICLUSTER, BenchError, output, program, run
from rows import ACCESS_PATTERNS, BASIC, DIRECTORY_OPERATIONS, ON_LOOPBACK, SEQUENTIAL, SERVER_CPU, SMALL_FILES

MARK = "TRAINFS_BENCH"  # This environment variable identifies the processes whose CPU time counts.
DEPS = os.environ.get("TRAINFS_DEPS", "/opt/trainfs-deps")
READAHEAD_KB = 4096  # the same as trainfs


def write_behind_options(build: str) -> list[str]:
    """Returns the options of `minicluster up` for all that a build can queue. An empty `build` is this checkout's."""
    usage = output(program("mkfs.trainfs", build), "--help")
    return [option for option in ("--write-behind", "--queued-renames") if option in usage]


def trash_options(build: str) -> list[str]:
    """Returns the options with which the quickstart turns the trash on, if the build has one."""
    return ["--trash", "24h"] if "--trash" in output(program("mkfs.trainfs", build), "--help") else []


class System:
    """A peer, run by its script in test/bench/peers. All its files are in `directory`."""

    rows: tuple[str, ...] = ON_LOOPBACK  # those that it can run

    def __init__(self, name: str, directory: Path) -> None:
        self.name, self.directory = name, directory
        self.mount = str(directory / "mount")
        self.state = str(directory / "state")
        self.environment = {"PEER_STATE": self.state, MARK: name}

    def command(self, verb: str) -> list[str]:
        return [str(BENCH / "peers" / self.name), verb, self.mount]

    def up(self, log: TextIO) -> None:
        os.makedirs(self.mount)
        run(self.command("up"), log, **self.environment)

    def down(self, log: TextIO) -> None:
        with contextlib.suppress(BenchError):
            run(self.command("down"), log, **self.environment)
        if os.path.ismount(self.mount):
            raise BenchError(f"{self.name} is still mounted at {self.mount}")
        shutil.rmtree(self.directory, ignore_errors=True)

    def remount_command(self) -> str | None:
        """Returns a shell command, or None if the system has no client whose caches could be emptied."""
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        return shlex.join(["env", *variables, *self.command("remount")])

    def probe_command(self) -> str | None:
        """Returns a shell command that runs probe.py, or None if the system's requests are not counted."""
        return None

    def remount(self, log: TextIO) -> None:
        if command := self.remount_command():
            run(["sh", "-c", command], log)

    def frozen(self, folder: Path, log: TextIO) -> contextlib.AbstractContextManager[Path]:
        """Yields the fastest place to read a folder that no longer changes."""
        return contextlib.nullcontext(folder)

    def cpu_seconds(self) -> float:
        """Returns the user and system time of the system's running processes."""
        mark, ticks = f"{MARK}={self.name}".encode(), 0
        for pid in filter(str.isdigit, os.listdir("/proc")):
            with contextlib.suppress(OSError):
                if mark in Path(f"/proc/{pid}/environ").read_bytes().split(b"\0"):
                    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
                    ticks += int(fields[11]) + int(fields[12])
        return ticks / os.sysconf("SC_CLK_TCK")


class Trainfs(System):
    def __init__(self, name: str, directory: Path, options: str = "", build: str = "") -> None:
        """`build` has the programs, if they are not those of this checkout."""
        super().__init__(name, directory)
        if build:
            self.environment["TRAINFS_BUILD"] = build
        self.options = ["-o", options] if options else []

    def command(self, verb: str) -> list[str]:
        arguments = {"up": ["--mount", self.mount, *self.options], "remount": [self.mount], "down": []}
        return [MINICLUSTER, verb, self.state, *arguments[verb]]


class AuthenticatedTrainfs(Trainfs):
    """Every connection needs a key."""

    def command(self, verb: str) -> list[str]:
        return [*super().command(verb), *(["--auth"] if verb == "up" else [])]


class EncryptedTrainfs(AuthenticatedTrainfs):
    rows = (*SEQUENTIAL, *ACCESS_PATTERNS)


class CountedTrainfs(Trainfs):
    """Its client's requests, fetched bytes and memory are reported too."""

    def probe_command(self) -> str:
        probe = str(Path(__file__).with_name("probe.py"))
        return shlex.join([sys.executable, probe, program("tfs"), self.state, self.mount])


class AsyncTrainfs(CountedTrainfs):
    rows = DIRECTORY_OPERATIONS


class TimedServers(Trainfs):
    """Three MDSs and three copies, whose CPU time is measured without that of the client."""

    rows = SERVER_CPU

    def command(self, verb: str) -> list[str]:
        shape = ["--mds", "3", "--osts", "3", "--racks", "3", "--no-manager", "-o", "nolocal_reads"]
        return [*super().command(verb), *(shape if verb == "up" else [])]

    def up(self, log: TextIO) -> None:
        super().up(log)
        tfs = program("tfs", self.environment.get("TRAINFS_BUILD", ""))
        run([tfs, "setstripe", "--copies", "3", "-c", "1", self.mount], log)
        run([tfs, "health", "--wait", "60", self.mount], log)
        pids = [pid for kind in ("mds", "ost") for pid in output(MINICLUSTER, "pid", self.state, kind).split()]
        if len(pids) != 6:
            raise BenchError(f"only {len(pids)} of its 6 servers run")
        self.clocks = [cpu_clock(int(pid)) for pid in pids]

    def cpu_seconds(self) -> float:
        return sum(map(time.clock_gettime, self.clocks))


def cpu_clock(pid: int) -> int:
    """This clock counts nanoseconds, whereas /proc/PID/stat counts ticks."""
    clock = ctypes.c_int()
    if error := ctypes.CDLL(None).clock_getcpuclockid(pid, ctypes.byref(clock)):
        raise BenchError(f"cannot read the CPU time of process {pid}: {os.strerror(error)}")
    return clock.value


class Local(System):
    def up(self, log: TextIO) -> None:
        os.makedirs(self.mount)

    def down(self, log: TextIO) -> None:
        shutil.rmtree(self.directory, ignore_errors=True)

    def remount_command(self) -> str | None:
        return None


class Bare(System):
    """Its process mounts again by itself, and keeps the directory entries."""

    rows = BASIC

    def command(self, verb: str) -> list[str]:
        mount, pid = shlex.quote(self.mount), shlex.quote(str(self.directory / "pid"))
        start = shlex.join([str(self.directory / "bare"), str(self.directory / "data"), self.mount])
        settle = (
            f"for i in $(seq 1000); do mountpoint -q {mount} && break; sleep 0.01; done; "
            f"echo {READAHEAD_KB} > /sys/class/bdi/$(mountpoint -d {mount})/read_ahead_kb"
        )
        scripts = {
            "up": f"{start} & echo $! > {pid}; {settle}",
            "remount": f"umount {mount} || exit; {settle}",
            "down": f"kill -KILL $(cat {pid}); umount {mount}",
        }
        return ["sh", "-c", scripts[verb]]

    def up(self, log: TextIO) -> None:
        os.makedirs(self.directory / "data")
        build = ["clang++-19", "-std=c++20", "-O2", str(BENCH / "bare.cc"), "-o", str(self.directory / "bare")]
        script = f"{shlex.join(build)} $(pkg-config --cflags --libs --static fuse3)"
        run(["sh", "-c", script], log, PKG_CONFIG_PATH=f"{DEPS}/lib/pkgconfig")
        super().up(log)


class Replicated(System):
    """A peer that stores `copies` copies of all data."""

    rows: tuple[str, ...] = (*SEQUENTIAL, *SMALL_FILES)

    def __init__(self, name: str, directory: Path, copies: int = 3) -> None:
        super().__init__(name, directory)
        self.copies = copies
        self.environment["PEER_COPIES"] = str(copies)

    def command(self, verb: str) -> list[str]:
        return [str(BENCH / "peers" / self.name.partition("-")[0]), verb, self.mount]

    def up(self, log: TextIO) -> None:
        super().up(log)
        self.request_copies(log)
        if (stored := self.stored_copies()) != self.copies:
            raise BenchError(f"it stores {stored} copies of a file instead of {self.copies}")

    def request_copies(self, log: TextIO) -> None:
        """The script of a peer has done this already."""

    def stored_copies(self) -> int:
        """Writes a unique text, and counts the servers' files that contain it. Hard links count once."""
        text = uuid.uuid4().hex
        with open(os.path.join(self.mount, "probe"), "wb", buffering=0) as file:
            file.write(text.encode().ljust(1 << 20))
            os.fsync(file.fileno())
        found = subprocess.run(["grep", "-rlF", text, self.state], capture_output=True, text=True, check=False)
        return len({os.stat(path).st_ino for path in found.stdout.splitlines()})


class ReplicatedTrainfs(Replicated):
    def command(self, verb: str) -> list[str]:
        up = ["--osts", "3", "--racks", "3", "--mount", self.mount, "-o", "nolocal_reads"]
        arguments = {"up": up, "remount": [self.mount], "down": []}
        return [MINICLUSTER, verb, self.state, *arguments[verb]]

    def request_copies(self, log: TextIO) -> None:
        run([program("tfs"), "setstripe", "--copies", str(self.copies), self.mount], log)
        run([program("tfs"), "health", "--wait", "60", self.mount], log)
