"""The tables of `bench --site`, and the floors that they are judged by."""

import statistics

import rows
from floors import TRAINING_MEAN_FLOOR, verdict
from lineup import DISTANT, DISTANT_RTT_MS, ONE_COPY_PEER, SITE, is_ours, is_release
from saved import Results
from tables import BEST, comparison, epochs, format_ratio, markdown, paragraphs, peers, ratio

# The lowest acceptable ratio to the best peer.
FLOORS = {
    "write_8m_fsync": 1.8,
    "write_128k_fsync": 1.6,
    "write_8k_fsync": 1.3,
    "read_1m_cold": 2.3,
    "read_8k_cold": 1.4,
    "read_8k_again": 0.95,
    "read_mapped_cold": 1.5,
    "write_samples_x4": 1.5,
    "epoch_cold_x4": 2.3,
    "epoch_again_x4": 0.85,
    "untar_environment": 2,
    "import_cold": 1.4,
    "du_cold": 1.5,
    "copy_tree_out_cold": 2.8,
    "remove_tree": 2,
    "rsync_tree": 1.8,
    "write_rename_x4": 1.6,
    "fsync_rename_x4": 0.9,
    "random_16k_cold_x16": 1.1,
    **dict.fromkeys(rows.TRAINING, 1),
}
LOCAL_SHARE = 0.9  # A row that reaches this share of the local file system also meets its floor.
DISTANCE_FLOOR = 0.8
SNAPSHOT_FLOOR = 0.8  # of the local file system


def ours(results: Results) -> list[str]:
    return [each for each in results.systems() if is_ours(each) and each != DISTANT and not is_release(each)]


def shown(results: Results) -> list[str]:
    return [*ours(results), *peers(results), ONE_COPY_PEER, "local"]


def mean(results: Results, of_rows: tuple[str, ...], system: str) -> float | None:
    """Returns the geometric mean of the ratios to the best peer, if all these rows were measured."""
    each = [value for row in of_rows if (value := ratio(results, row, system))]
    return statistics.geometric_mean(each) if len(each) == len(of_rows) else None


def against_peers(results: Results, of_rows: tuple[str, ...]) -> str:
    means = [f"{value:.2f} for `{each}`" for each in ours(results) if (value := mean(results, of_rows, each))]
    return paragraphs(
        comparison(results, of_rows, shown(results), [(system, BEST) for system in ours(results)]),
        f"The geometric mean of the ratios is {' and '.join(means)}." if means else "",
    )


def everyday(results: Results) -> str:
    snapshot = comparison(results, [rows.SNAPSHOT_EPOCH], [SITE, "local"], [(SITE, "local")])
    return paragraphs(against_peers(results, rows.EVERYDAY), snapshot)


def training(results: Results) -> str:
    return paragraphs(against_peers(results, rows.TRAINING), epochs(results, shown(results)))


def costs(results: Results) -> str:
    return comparison(results, rows.COSTS, results.systems(), [])


def distance(results: Results) -> str:
    measured = DISTANT in results.systems()
    return comparison(results, rows.DISTANCE, [SITE, DISTANT], [(DISTANT, SITE)]) if measured else ""


def floors(results: Results) -> str:
    def line(name: str, floor: float, value: float, local: float | None = None) -> list[str]:
        is_met = value >= floor or (local or 0) >= LOCAL_SHARE
        return [name, f"{floor:g}", format_ratio(value), format_ratio(local), verdict(is_met)]

    body = [
        line(row, floor, value, ratio(results, row, SITE, "local"))
        for row, floor in FLOORS.items()
        if (value := ratio(results, row, SITE))
    ]
    if value := mean(results, rows.TRAINING, SITE):
        body.append(line("geometric mean of training rows", TRAINING_MEAN_FLOOR, value))
    body += [
        line(f"{row} at {DISTANT_RTT_MS} ms : {SITE}", DISTANCE_FLOOR, value)
        for row in rows.DISTANCE
        if (value := ratio(results, row, DISTANT, SITE))
    ]
    if value := ratio(results, rows.SNAPSHOT_EPOCH, SITE, "local"):
        body.append(line(f"{rows.SNAPSHOT_EPOCH} : local", SNAPSHOT_FLOOR, value))
    return markdown([f"{SITE} : best peer", "floor", "ratio", "to local", ""], body)
