"""Runs the scenarios on one cluster, and measures its processes during each."""

import shutil
import sys
import tempfile
import time
from dataclasses import dataclass, field, replace
from pathlib import Path

from load_cluster import FSNAME, REAL_OSTS, Cluster, Process, StepResult

# In the order in which they run, with the steps before and after each that are not measured.
SCENARIOS: dict[str, tuple[list[str], list[str]]] = {
    "mount": (["set-up"], []),
    "idle": ([], []),
    "dataset": (["write-dataset"], []),
    "checkpoint": ([], ["verify-checkpoint"]),
    "poll": ([], []),
    "ost-flap": ([], []),
    "rack-loss": (["write-dataset"], ["verify-checkpoint"]),
    "failover": (["write-dataset"], ["verify-checkpoint"]),
    "server-start": (["write-dataset", "stop-servers"], []),
    "client-restart": (["write-dataset"], []),
    "epoch": (["create-epoch"], []),
    "oss-read": (["write-to-oss"], []),
    "unmount": ([], []),
    "library-idle": (["unmount", "baseline", "open-libraries", "become-idle"], ["use-libraries"]),
}
# These steps only wait, while the nodes go on in the background.
WAITING_STEPS = ("idle", "baseline", "become-idle", "library-idle")
# An unused library session gives up its lease within this time. A shorter measurement waits less.
BECOME_IDLE_SECONDS = 12
# The steps of the epoch get one more second for so many files.
EPOCH_FILES_PER_SECOND_MIN = 1000
FAILURE_KEYS = ("errors", "evictions", "timed_out")
OSS_READERS_MAX = 1000
# The generator counts as the bottleneck above this share of one CPU, or when a message waits this long for it.
BUSY_SHARE = 0.8
LAG_MS = 1000


@dataclass(frozen=True)
class Plan:
    build: Path
    generator: Path
    parent_directory: Path
    keep: bool
    shape: frozenset[str]  # of PROPERTIES
    clients: int
    osts: int
    racks: int
    replicas: int
    scenarios: list[str]
    classes: int
    files: int
    reads: int
    epoch_files: int
    idle_seconds: int
    library_idle_seconds: int
    timeout_seconds: int


@dataclass
class Result:
    scenario: str
    values: dict[str, float]
    messages: list[str]


@dataclass
class Run:
    plan: Plan
    results: list[Result] = field(default_factory=list)

    def not_run(self) -> list[str]:
        done = {result.scenario for result in self.results}
        return [scenario for scenario in self.plan.scenarios if scenario not in done]


class Runner:
    def __init__(self, plan: Plan, cluster: Cluster) -> None:
        self.plan = plan
        self.cluster = cluster
        cluster.start_replicas(plan.replicas)
        if "manager" in plan.shape:
            cluster.start_manager()
        settings = {
            "fsname": FSNAME,
            "servers": ",".join(cluster.addresses()),
            "clients": plan.clients,
            "osts": plan.osts,
            "real-osts": REAL_OSTS,
            "racks": plan.racks,
            "classes": plan.classes,
            "files": plan.files,
            "reads": plan.reads,
            "epoch-files": plan.epoch_files,
            "copies": int("copies" in plan.shape),
            "activity": int("activity" in plan.shape),
            "client-key": cluster.key("client") if cluster.auth else "",
            "server-key": cluster.key("server") if cluster.auth else "",
        }
        command = [str(plan.generator), *(f"{name}={value}" for name, value in settings.items())]
        self.nodes = cluster.start("generator", command, piped=True)

    def step(self, name: str, argument: int = 0) -> StepResult:
        plan = self.plan
        timeout = plan.timeout_seconds
        if name in WAITING_STEPS:
            seconds = plan.idle_seconds if name == "idle" else plan.library_idle_seconds
            if name == "become-idle":
                seconds = min(seconds, BECOME_IDLE_SECONDS)
            return self.cluster.step(self.nodes, "idle", timeout + seconds, seconds * 1000)
        if name in ("create-epoch", "epoch"):
            timeout += plan.epoch_files // EPOCH_FILES_PER_SECOND_MIN
        if name == "stop-servers":
            for server in self.cluster.servers():
                server.kill()
        return self.cluster.step(self.nodes, name, timeout, argument)

    def run(self, scenario: str) -> Result:
        before, after = SCENARIOS[scenario]
        if scenario == "oss-read":
            self.cluster.start_oss(self.plan.osts)
        evictions = self.logged_evictions()
        steps: dict[str, StepResult] = {}
        for name in [*before, scenario, *after, "verify-clients"]:
            steps[name] = self.measure(name) if name in (scenario, "baseline") else self.step(name)
            if steps[name].values["timed_out"]:
                break
        values = dict(steps[scenario].values) if scenario in steps else {}
        if values:
            values |= derived_values(scenario, steps)
        # The last activity reports follow the measured step.
        for key in (*FAILURE_KEYS, "activity_reports"):
            values[key] = sum(step.values[key] for step in steps.values())
        # A client learns of its eviction only from an MDS that still replies.
        values["evictions"] = max(values["evictions"], self.logged_evictions() - evictions)
        return Result(scenario, values, [message for step in steps.values() for message in step.messages])

    def logged_evictions(self) -> int:
        return sum(replica.evictions for replica in self.cluster.replicas)

    def restart_killed(self) -> None:
        for server in self.cluster.servers():
            if server.killed:
                server.restart()

    def run_measured(self, name: str, leader: Process | None) -> StepResult:
        if name == "server-start":
            self.restart_killed()
        if name == "failover" and leader:
            leader.killed = True
            return self.step(name, leader.pid)
        return self.step(name, min(self.plan.clients, OSS_READERS_MAX) if name == "oss-read" else 0)

    def measure(self, name: str) -> StepResult:
        cluster = self.cluster
        leader = None if name == "server-start" else cluster.leader()
        elections_before = {replica: replica.elections for replica in cluster.replicas}
        for process in cluster.processes:
            process.reset_peak()
        cluster.observe()
        written_before = {replica: replica.written_bytes() for replica in cluster.replicas}
        cpu_before = {process: process.cpu_seconds() for process in cluster.processes}
        start = time.monotonic()
        result = self.run_measured(name, leader)
        seconds = time.monotonic() - start
        cpu = {process: process.cpu_seconds() - used for process, used in cpu_before.items()}

        elections = {replica: replica.elections - count for replica, count in elections_before.items()}
        leaders = [replica for replica in cluster.replicas if replica is leader or elections[replica]]
        followers = [replica for replica in cluster.replicas if replica not in leaders]
        busy = cpu[self.nodes] > BUSY_SHARE * seconds or result.values["generator_lag_ms"] > LAG_MS
        result.values |= {
            "seconds": seconds,
            "elections": sum(elections.values()),
            "leader_cpu_seconds": sum(cpu[replica] for replica in leaders),
            "follower_cpu_seconds": max((cpu[replica] for replica in followers), default=0),
            "leader_written_bytes": sum(max(0, each.written_bytes() - written_before[each]) for each in leaders),
            "mds_peak_bytes": max(replica.peak_bytes for replica in cluster.replicas),
            "mds_anonymous_bytes": max(replica.peak_anonymous_bytes for replica in cluster.replicas),
            "mds_store_bytes": cluster.store_bytes(),
            "manager_cpu_seconds": cpu[cluster.manager] if cluster.manager else 0,
            "oss_cpu_seconds": cpu[cluster.oss] if cluster.oss else 0,
            "oss_peak_bytes": cluster.oss.peak_bytes if cluster.oss else 0,
            "generator_cpu_seconds": cpu[self.nodes],
            "generator_peak_bytes": self.nodes.peak_bytes,
            "generator_bound": int(busy),
        }
        self.restart_killed()
        return result


def derived_values(scenario: str, steps: dict[str, StepResult]) -> dict[str, float]:
    values = steps[scenario].values
    if scenario == "epoch" and values["files_opened"]:
        return {
            "sent_bytes_per_file": values["mds_sent_bytes"] / values["files_opened"],
            "written_bytes_per_file": values["leader_written_bytes"] / values["files_opened"],
        }
    if scenario == "library-idle":
        baseline = steps["baseline"].values
        without = baseline["leader_cpu_seconds"] / baseline["seconds"]
        return {
            "baseline_core_share": without,
            "sessions_core_share": values["leader_cpu_seconds"] / values["seconds"] - without,
        }
    return {}


def run_on_one_cluster(plan: Plan) -> list[Result]:
    """Stops at the first scenario that times out, because the state of the clients is then unknown."""
    results = []
    directory = Path(tempfile.mkdtemp(prefix="trainfs-loadgen-", dir=plan.parent_directory))
    cluster = Cluster(plan.build, directory, plan.shape)
    try:
        runner = Runner(plan, cluster)
        for scenario in plan.scenarios:
            print(f"loadgen: {plan.clients} clients: {scenario}", file=sys.stderr, flush=True)
            results.append(runner.run(scenario))
            if results[-1].values["timed_out"]:
                break
    finally:
        cluster.stop()
        if plan.keep:
            print(f"loadgen: the logs and targets are in {directory}", file=sys.stderr)
        else:
            shutil.rmtree(directory)
    return results


def execute(plan: Plan) -> Run:
    """A real OST cannot share chains with simulated ones, so oss-read gets a cluster with one copy."""
    if "copies" not in plan.shape or "oss-read" not in plan.scenarios:
        return Run(plan, run_on_one_cluster(plan))
    results = run_on_one_cluster(replace(plan, scenarios=[name for name in plan.scenarios if name != "oss-read"]))
    if not results[-1].values["timed_out"]:
        mount, *reads = run_on_one_cluster(
            replace(plan, shape=plan.shape - {"copies"}, scenarios=["mount", "oss-read"])
        )
        result = reads[0] if reads else Result("oss-read", dict.fromkeys(FAILURE_KEYS, 0), [])
        for key in FAILURE_KEYS:
            result.values[key] += mount.values[key]
        result.messages += mount.messages
        results.append(result)
    return Run(plan, sorted(results, key=lambda result: plan.scenarios.index(result.scenario)))
