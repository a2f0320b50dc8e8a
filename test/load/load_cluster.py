"""The processes of one loadgen run: real servers on a loopback address, and the simulated nodes."""

import contextlib
import ctypes
import os
import re
import select
import signal
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path

FSNAME = "loadgen"
REAL_OSTS = 8
SERVER_PROGRAMS = {
    "mds": "src/mds/trainfs-mds",
    "oss": "src/oss/trainfs-oss",
    "mkfs": "tools/mkfs.trainfs",
    "tfs": "tools/tfs/tfs",
}
MANAGER = "src/manager/trainfs-manager"
# What the deployed shape has. --without takes these words.
PROPERTIES = ("copies", "keys", "activity", "manager")
KEY_FILES = {"admin": f"{FSNAME}.admin.key", "server": f"{FSNAME}.server.key", "client": f"{FSNAME}.key"}
START_SECONDS = 60
# How long the simulated nodes may take to report their own timeout.
GRACE_SECONDS = 30
PR_SET_PDEATHSIG = 1
LIBC = ctypes.CDLL(None)


class LoadError(Exception):
    """A failure that ends the run, with a message for the user."""


def supported_properties(build: Path) -> frozenset[str]:
    """The servers of an older release lack some. The simulated clients notice if an MDS takes no activity reports."""

    def help_of(name: str, *arguments: str) -> str:
        command = [str(build / SERVER_PROGRAMS[name]), *arguments, "--help"]
        return subprocess.run(command, capture_output=True, text=True, check=False).stdout

    has = {
        "copies": "copies=" in help_of("tfs", "set_param"),
        "keys": "--auth" in help_of("mkfs"),
        "activity": True,
        "manager": (build / MANAGER).exists(),
    }
    return frozenset(name for name in PROPERTIES if has[name])


class Process:
    """A child that logs to a file. The kernel kills it if loadgen dies. Its counters continue after a restart."""

    def __init__(self, command: list[str], log: Path, piped: bool = False) -> None:
        self.command = command
        self.log = log
        self.peak_bytes = 0
        self.peak_anonymous_bytes = 0  # the highest sample; the kernel keeps no peak of it
        self.address = ""
        self.elections = 0
        self.evictions = 0
        self._piped = piped
        self._scanned_bytes = 0
        self._earlier_cpu_seconds = 0.0
        self._earlier_written_bytes = 0
        self._spawn()

    def _spawn(self) -> None:
        self.killed = False
        self.leads = False
        with self.log.open("ab") as output:
            self.child = subprocess.Popen(
                self.command,
                stdin=subprocess.PIPE if self._piped else subprocess.DEVNULL,
                stdout=subprocess.PIPE if self._piped else output,
                stderr=output,
                bufsize=0,
                start_new_session=True,
                preexec_fn=lambda: LIBC.prctl(PR_SET_PDEATHSIG, signal.SIGKILL),
            )
        self.pid = self.child.pid
        clock = ctypes.c_int()
        LIBC.clock_getcpuclockid(self.pid, ctypes.byref(clock))
        self._cpu_clock = clock.value

    def kill(self) -> None:
        """Returns when the process has exited."""
        self.killed = True
        os.kill(self.pid, signal.SIGKILL)
        os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOWAIT)

    def restart(self) -> None:
        self.kill()
        self.scan_log()
        self._earlier_cpu_seconds = self.cpu_seconds()
        self._earlier_written_bytes = self.written_bytes()
        self.child.wait()
        self._spawn()

    def cpu_seconds(self) -> float:
        """User and system time of all threads. It can be read after the exit too, until the process is reaped."""
        return self._earlier_cpu_seconds + time.clock_gettime(self._cpu_clock)

    def written_bytes(self) -> int:
        """What the process has caused to be written to a disk. Writes to a tmpfs do not count."""
        with contextlib.suppress(OSError):  # Only root can read this after the exit.
            if found := re.search(r"^write_bytes: (\d+)", Path(f"/proc/{self.pid}/io").read_text(), re.MULTILINE):
                return self._earlier_written_bytes + int(found[1])
        return self._earlier_written_bytes

    def has_exited(self) -> bool:
        return os.waitid(os.P_PID, self.pid, os.WEXITED | os.WNOHANG | os.WNOWAIT) is not None

    def reset_peak(self) -> None:
        self.peak_bytes = self.peak_anonymous_bytes = 0
        with contextlib.suppress(OSError):  # The peak then covers the earlier scenarios too.
            Path(f"/proc/{self.pid}/clear_refs").write_text("5")

    def sample_peak(self) -> None:
        status = Path(f"/proc/{self.pid}/status").read_text()
        if found := re.search(r"VmHWM:\s*(\d+) kB", status):
            self.peak_bytes = max(self.peak_bytes, int(found[1]) * 1024)
        if found := re.search(r"RssAnon:\s*(\d+) kB", status):
            self.peak_anonymous_bytes = max(self.peak_anonymous_bytes, int(found[1]) * 1024)

    def scan_log(self) -> None:
        """Follows the role of an MDS and its evictions."""
        with self.log.open("rb") as file:
            file.seek(self._scanned_bytes)
            lines, newline, _ = file.read().rpartition(b"\n")
        self._scanned_bytes += len(lines) + len(newline)
        self.evictions += lines.count(b" is evicted: ")
        for role, address in re.findall(rb"(serving|standing by for) \S+-MDT0000 on (\S+)", lines):
            self.address = address.decode()
            self.leads = role == b"serving"
            self.elections += self.leads

    def require_running(self) -> None:
        if not self.killed and self.has_exited():
            tail = self.log.read_text(errors="replace").splitlines()[-8:]
            raise LoadError("\n  ".join([f"{self.log.stem} exited unexpectedly; the end of its log:", *tail]))

    def stop(self) -> None:
        self.child.kill()
        self.child.wait()


@dataclass
class StepResult:
    """See Results in simulation.h."""

    values: dict[str, float] = field(default_factory=dict)
    messages: list[str] = field(default_factory=list)


class Cluster:
    """Servers get no options but their addresses and keys. Call stop() in any case."""

    def __init__(self, build: Path, directory: Path, shape: frozenset[str]) -> None:
        self.build = build
        self.shape = shape
        self.auth = "keys" in shape
        self.directory = directory
        # An address of its own, so that no other program's server can take over the port of a killed leader.
        pid = os.getpid()
        self.host = f"127.{64 + (pid >> 16)}.{(pid >> 8) & 255}.{pid & 255}"
        self.processes: list[Process] = []
        self.replicas: list[Process] = []
        self.oss: Process | None = None
        self.manager: Process | None = None

    def stop(self) -> None:
        for process in reversed(self.processes):
            process.stop()

    def start(self, name: str, command: list[str], piped: bool = False) -> Process:
        self.processes.append(Process(command, self.directory / f"{name}.log", piped))
        return self.processes[-1]

    def program(self, name: str) -> str:
        return str(self.build / SERVER_PROGRAMS[name])

    def key(self, role: str) -> str:
        return str(self.directory / "keys" / KEY_FILES[role])

    def key_options(self, role: str) -> list[str]:
        return [f"--key={self.key(role)}"] if self.auth else []

    def run(self, name: str, *arguments: str) -> str:
        command = [self.program(name), *arguments]
        try:
            done = subprocess.run(command, capture_output=True, text=True, timeout=START_SECONDS, check=False)
        except subprocess.TimeoutExpired as error:
            raise LoadError(f"{' '.join(command)} did not finish in {START_SECONDS} s") from error
        if done.returncode != 0:
            raise LoadError(f"{' '.join(command)} failed: {done.stderr.strip()}")
        return done.stdout

    def format(self, name: str, *options: str) -> str:
        target = self.directory / name
        target.mkdir()
        self.run("mkfs", f"--fsname={FSNAME}", *options, str(target))
        return str(target)

    def wait_until(self, condition: Callable[[], object], what: str) -> None:
        deadline = time.monotonic() + START_SECONDS
        while True:
            self.observe()
            if condition():
                return
            if time.monotonic() > deadline:
                raise LoadError(f"timed out after {START_SECONDS} s waiting for {what}")
            time.sleep(0.02)

    def observe(self) -> None:
        for process in self.processes:
            process.require_running()
            process.sample_peak()
        for replica in self.replicas:
            replica.scan_log()

    def addresses(self) -> list[str]:
        return [replica.address for replica in self.replicas]

    def start_replicas(self, count: int) -> None:
        first_options = ["--auth", f"--key-dir={self.directory / 'keys'}"] if self.auth else []
        for index in range(count):
            target = self.format(f"mdt-{index}", "--mdt", "--mgs", *(["--replica"] if index else first_options))
            command = [self.program("mds"), f"--listen={self.host}:0", *self.key_options("server"), target]
            self.replicas.append(self.start(f"mds{index}", command))
        self.wait_until(lambda: all(self.addresses()), "the metadata servers to start")
        first, *others = self.addresses()
        for replica in self.replicas:  # A restart keeps the port.
            replica.command[1] = f"--listen={replica.address}"
        if "copies" in supported_properties(self.build) - self.shape:
            self.run("tfs", *self.key_options("admin"), "set_param", "copies=1", f"{first}:/{FSNAME}")
        for address in others:
            self.run("tfs", *self.key_options("admin"), "mds", "add", address, f"{first}:/{FSNAME}")

    def start_manager(self) -> None:
        options = [f"--source={','.join(self.addresses())}:/{FSNAME}", f"--web-listen={self.host}:0"]
        self.manager = self.start("manager", [str(self.build / MANAGER), *options, *self.key_options("admin")])

    def servers(self) -> list[Process]:
        return [*self.replicas, *filter(None, [self.manager, self.oss])]

    def store_bytes(self) -> int:
        """Of the largest replica's store."""
        return max((path.stat().st_blocks * 512 for path in self.directory.glob("mdt-*/**/data.mdb")), default=0)

    def start_oss(self, first_index: int) -> None:
        mgs = f"--mgsnode={','.join(self.addresses())}"
        indexes = range(first_index, first_index + REAL_OSTS)
        targets = [self.format(f"ost-{index}", "--ost", f"--index={index}", mgs) for index in indexes]
        options = [f"--data-listen={self.host}:0", f"--advertise={self.host}", *self.key_options("server")]
        self.oss = self.start("oss", [self.program("oss"), *options, *targets])

    def leader(self) -> Process:
        def leaders() -> list[Process]:
            return [replica for replica in self.replicas if replica.leads and not replica.killed]

        self.wait_until(lambda: len(leaders()) == 1, "one MDS to be the leader")
        return leaders()[0]

    def step(self, nodes: Process, name: str, timeout_seconds: int, argument: int = 0) -> StepResult:
        """Has the simulated nodes run a step of scenarios.cc."""
        assert nodes.child.stdin and nodes.child.stdout
        self.observe()
        nodes.child.stdin.write(f"{name} {timeout_seconds} {argument}\n".encode())
        deadline = time.monotonic() + timeout_seconds + GRACE_SECONDS
        reply = b""
        while not reply.endswith(b"\nend\n"):
            if select.select([nodes.child.stdout], [], [], 0.2)[0]:
                reply += nodes.child.stdout.read(65536)
            self.observe()
            if time.monotonic() > deadline:
                raise LoadError(f"the load generator is overloaded: no result of step {name}; use fewer clients")
        result = StepResult()
        for line in reply.decode(errors="replace").splitlines()[:-1]:
            key, _, value = line.partition(" ")
            if key == "message":
                result.messages.append(value)
            else:
                result.values[key] = int(value) if value.isdigit() else float(value)
        return result
