"""Whether this checkout is slower than a release, and what it costs beside that and beside PyTorch's checkpoints."""

import statistics

import rows
from floors import verdict
from key_cost import paired_ratios
from lineup import RELEASE_MARK, TIMED, is_release
from saved import Results
from tables import format_ratio, markdown, paragraphs

SPEED_FLOOR = 0.9  # A row misses it only if it is below in every turn.
# The highest acceptable median, as a share of the release's cost.
COST_LIMITS = {"cpu_per_gb_write": 0.7, "cpu_per_gb_cold_read": 0.7, "disk_bytes_per_tiny_file": 1 / 3}
COST_LIMITS |= dict.fromkeys(rows.SERVER_CPU, 1.1)
COST_LIMITS |= {rows.QUEUED_CREATE: 0.55, rows.SYNC_CREATE: 0.7, rows.RENAME: 0.25}
COST_LIMITS |= {rows.WRITE_CPU: 0.6, rows.DATASET_READ: 0.6, rows.SHARED_READ: 0.3}
CHECKPOINT_LIMIT = 0.7  # as a share of the cost of PyTorch's own classes
COLUMNS = ("runs", "lowest", "median", "highest")


def line(row: str, ratios: list[float], bound: float, is_met: bool) -> list[str]:
    spread = map(format_ratio, (min(ratios), statistics.median(ratios), max(ratios)))
    return [row, str(len(ratios)), *spread, f"{bound:.2g}", verdict(is_met)]


def checkpoints(results: Results) -> str:
    body = []
    for verb in ("save", "load"):
        runs = (results.runs(TIMED, f"checkpoint_{verb}_{classes}_cpu") for classes in ("trainfs", "torch"))
        if shares := [ours["value"] / theirs["value"] for ours, theirs in zip(*runs, strict=False)]:
            is_met = statistics.median(shares) <= CHECKPOINT_LIMIT
            body.append(line(f"checkpoint_{verb}", shares, CHECKPOINT_LIMIT, is_met))
    return markdown(["cost, trainfs : torch", *COLUMNS, "limit", ""], body)


def comparison(results: Results, release: str) -> str:
    system = release.partition(RELEASE_MARK)[0]
    speeds, costs = [], []
    for row in results.units():
        ratios = paired_ratios(results, row, system, release)
        if ratios and row in COST_LIMITS:
            shares = [1 / each for each in ratios]
            costs.append(line(row, shares, COST_LIMITS[row], statistics.median(shares) <= COST_LIMITS[row]))
        elif ratios:
            speeds.append(line(row, ratios, SPEED_FLOOR, max(ratios) >= SPEED_FLOOR))
    return paragraphs(
        markdown([f"{system} : {release}", *COLUMNS, "floor", ""], speeds),
        markdown([f"cost, {system} : {release}", *COLUMNS, "limit", ""], costs),
    )


def tables(results: Results) -> str:
    releases = [comparison(results, system) for system in results.systems() if is_release(system)]
    return paragraphs(*releases, checkpoints(results))
