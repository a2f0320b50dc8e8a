"""Prints the results of loadgen, and compares them with the targets of --check."""

from collections.abc import Sequence

from load_cluster import PROPERTIES
from load_scenarios import Result, Run

MIB = 1 << 20
# Only without all properties of the deployed shape.
CHECKPOINT_CPU_SECONDS_MAX = 4
CPU_RATIO_MAX = 15
MDS_BYTES_MAX = 2048 * MIB
WRITTEN_BYTES_PER_FILE_MAX = 1000
SENT_BYTES_PER_FILE_MAX = 2000
IDLE_SESSIONS_CORE_SHARE_MAX = 0.02
WITH_ELECTION = ("failover", "server-start")

# Heading, key, divisor and decimals.
COLUMNS = [
    ("errors", "errors", 1, 0),
    ("evictions", "evictions", 1, 0),
    ("time s", "seconds", 1, 2),
    ("p50 ms", "p50_ms", 1, 1),
    ("p99 ms", "p99_ms", 1, 1),
    ("max ms", "max_ms", 1, 1),
    ("requests", "requests", 1, 0),
    ("recalls", "recall_calls", 1, 0),
    ("leader CPU s", "leader_cpu_seconds", 1, 3),
    ("follower CPU s", "follower_cpu_seconds", 1, 3),
    ("MDS MiB", "mds_peak_bytes", MIB, 0),
    ("generator CPU s", "generator_cpu_seconds", 1, 2),
]


def notes(result: Result) -> list[str]:
    values = result.values
    lines = list(result.messages)
    if (least := values.get("leader_cpu_seconds_min", 0)) != (most := values.get("leader_cpu_seconds_max", 0)):
        lines.append(f"the leader's CPU ranged from {least:.2f} to {most:.2f} s")
    if values.get("generator_bound"):
        share = values["generator_cpu_seconds"] / values["seconds"]
        lines.append(
            f"the generator was the bottleneck ({share:.0%} of a CPU, messages waited up to "
            f"{values['generator_lag_ms']:.0f} ms), so the latencies are upper bounds"
        )
    if (unexpected := values.get("elections", 0) - (result.scenario in WITH_ELECTION)) > 0:
        lines.append(f"{unexpected} unexpected leader elections")
    if values.get("oss_reconnects") and result.scenario not in WITH_ELECTION:
        lines.append(f"mock OSSs lost their connection to the MDS {values['oss_reconnects']} times")
    if "sent_bytes_per_file" in values:
        lines.append(
            f"{values['files_opened']} files opened; for each, the leader sent {values['sent_bytes_per_file']:.0f} "
            f"bytes and wrote {values['written_bytes_per_file']:.0f} bytes to disk"
        )
    if "sessions_core_share" in values:
        lines.append(
            f"the sessions take {values['sessions_core_share']:.2%} of a core, besides "
            f"{values['baseline_core_share']:.2%} for the OSTs and the manager"
        )
    if result.scenario in ("rack-loss", "server-start") and "registrations" in values:
        lines.append(f"{values['registrations']} registrations of OSTs, {values['resyncs']} resyncs of chains")
    if values.get("bytes_verified"):
        lines.append(
            f"{values['bytes_verified'] / MIB:.0f} MiB verified; the OSS used {values['oss_cpu_seconds']:.2f} s "
            f"of CPU and {values['oss_peak_bytes'] / MIB:.0f} MiB"
        )
    return [f"{result.scenario}: {line}" for line in lines]


def median_run(runs: Sequence[Run]) -> Run:
    """For each scenario, the result with the median leader CPU. It gets the range of the CPU and the highest memory."""
    if incomplete := [run for run in runs if failures(run) or run.not_run()]:
        return incomplete[0]
    chosen = []
    for results in zip(*(run.results for run in runs), strict=True):
        ordered = sorted(results, key=lambda result: result.values["leader_cpu_seconds"])
        median = ordered[len(ordered) // 2]
        extremes = {
            "leader_cpu_seconds_min": ordered[0].values["leader_cpu_seconds"],
            "leader_cpu_seconds_max": ordered[-1].values["leader_cpu_seconds"],
            "mds_peak_bytes": max(result.values["mds_peak_bytes"] for result in results),
            "mds_anonymous_bytes": max(result.values["mds_anonymous_bytes"] for result in results),
        }
        chosen.append(Result(median.scenario, median.values | extremes, median.messages))
    return Run(runs[0].plan, chosen)


def table(run: Run) -> str:
    rows = [["scenario", *(heading for heading, *_ in COLUMNS)]]
    for result in run.results:
        values = {key: value for key, value in result.values.items() if value or not key.endswith("_ms")}
        cells = [f"{values[key] / unit:.{decimals}f}" if key in values else "-" for _, key, unit, decimals in COLUMNS]
        rows.append([result.scenario, *cells])
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    plan = run.plan
    shape = ", ".join(name for name in PROPERTIES if name in plan.shape)
    lines = [f"{plan.clients} clients, {plan.osts} OSTs, {plan.replicas} MDS{f', with {shape}' if shape else ''}"]
    for name, *cells in rows:
        lines.append("  ".join([name.ljust(widths[0]), *map(str.rjust, cells, widths[1:])]))
    lines += [note for result in run.results for note in notes(result)]
    if run.not_run():
        lines.append(f"not run after the timeout: {', '.join(run.not_run())}")
    return "\n".join(lines)


def as_json(run: Run) -> dict[str, object]:
    return {
        "clients": run.plan.clients,
        "osts": run.plan.osts,
        "mds": run.plan.replicas,
        "auth": "keys" in run.plan.shape,
        "shape": sorted(run.plan.shape),
        "racks": run.plan.racks,
        "epoch_files": run.plan.epoch_files,
        "scenarios": {result.scenario: {**result.values, "messages": result.messages} for result in run.results},
        "not_run": run.not_run(),
    }


def failures(run: Run) -> list[str]:
    return [
        f"{result.scenario} with {run.plan.clients} clients: {result.values[key]} {key}"
        for result in run.results
        for key in ("errors", "evictions")
        if result.values[key]
    ]


def cpu_ratios(small: Run, large: Run) -> dict[str, float]:
    base = {result.scenario: result.values.get("leader_cpu_seconds") for result in small.results}
    return {
        result.scenario: result.values["leader_cpu_seconds"] / seconds
        for result in large.results
        if (seconds := base.get(result.scenario)) and "leader_cpu_seconds" in result.values
    }


def missed_targets(small: Run, large: Run) -> list[str]:
    missed = [
        f"{scenario}: {ratio:.1f} times the MDS CPU of {small.plan.clients} clients; the limit is {CPU_RATIO_MAX}"
        for scenario, ratio in cpu_ratios(small, large).items()
        if ratio > CPU_RATIO_MAX
    ]
    for result in large.results:
        values = result.values
        cpu = values.get("leader_cpu_seconds", 0)
        # The pages of the store are a cache, which the kernel can take back. Not all of them need be resident.
        besides_store = values.get("mds_peak_bytes", 0) - values.get("mds_store_bytes", 0)
        memory = max(besides_store, values.get("mds_anonymous_bytes", 0))
        if result.scenario == "checkpoint" and not large.plan.shape and cpu >= CHECKPOINT_CPU_SECONDS_MAX:
            missed.append(f"checkpoint: {cpu:.2f} s of MDS CPU; the limit is {CHECKPOINT_CPU_SECONDS_MAX} s")
        if memory >= MDS_BYTES_MAX:
            missed.append(f"{result.scenario}: the MDS used {memory // MIB} MiB; the limit is {MDS_BYTES_MAX // MIB}")
        if (sent := values.get("sent_bytes_per_file", 0)) >= SENT_BYTES_PER_FILE_MAX:
            missed.append(f"epoch: the MDS sent {sent:.0f} bytes per file; the limit is {SENT_BYTES_PER_FILE_MAX}")
        if (written := values.get("written_bytes_per_file", 0)) >= WRITTEN_BYTES_PER_FILE_MAX:
            missed.append(f"epoch: the MDS wrote {written:.0f} bytes a file; the limit is {WRITTEN_BYTES_PER_FILE_MAX}")
        if (share := values.get("sessions_core_share", 0)) >= IDLE_SESSIONS_CORE_SHARE_MAX:
            missed.append(f"library-idle: {share:.2%} of a core; the limit is {IDLE_SESSIONS_CORE_SHARE_MAX:.0%}")
    return missed
