"""What trainfs must reach, and the tables that say whether it does."""

import statistics
from typing import NamedTuple

import rows
from lineup import ASYNC, NETWORK
from saved import Results
from tables import BEST, format_ratio, markdown, ratio

# The lowest acceptable ratio to the best peer for a client on the network.
FLOORS = {
    "seq_read_1_cold_client": 2.5,
    "seq_read_4_cold_client": 2,
    "seq_read_1_warm_client": 1,
    "rand_read_128k_x4": 2,
    "small_epoch1_cold_client": 3,
    "small_epoch2_warm_client": 1.5,
    "ls_l_10k_cold_client": 1,
    "stat_1_cold_client": 3,
    "small_create_write_100k": 1.3,
    "create_empty_x4": 0.7,
    "unlink_x4": 0.7,
    **dict.fromkeys(rows.TRAINING, 1),
    "numpy_load_60mb": 1.3,
    "numpy_load_140mb": 1.3,
    "jpeg_image_folder": 1.15,
}
TRAINING_MEAN_FLOOR = 1.5
ASYNC_FLOORS: dict[str, float] = {
    "small_create_write_100k": 3,
    "create_empty_x4": 2,
    "unlink_x4": 2,
    "untar_small_files": 1,
}

# The most bytes that a client may fetch for each byte of the data that it uses. The rows of an entry share one mount.
FETCH_LIMITS = {
    ("seq_read_1_cold_client", "seq_read_1_warm_client"): 1.1,
    ("seq_read_4_cold_client",): 1.1,
    ("small_epoch1_cold_client", "small_epoch2_warm_client"): 1.1,
    ("plain_read_cold_client",): 1.1,
    ("mmap_read_cold_client",): 1.1,
    ("numpy_load_60mb",): 1.1,
    ("numpy_load_140mb",): 1.1,
    ("jpeg_image_folder",): 1.1,
    ("webdataset_shards",): 1.1,
    ("safetensors_load_x4",): 1.1,
    ("mapped_tokens",): 256,  # 512 KiB for a sample of 2 KiB
    ("indexed_jsonl",): 262,  # 128 KiB for a line of 500 bytes
}


class Target(NamedTuple):
    """The lowest acceptable ratio to the best peer, to another system, or to another row of a system."""

    system: str
    row: str
    least: float
    other: str = BEST
    other_row: str = ""


COLD_READS = ("seq_read_1_cold_client", "seq_read_4_cold_client")
TARGETS = (
    *(Target("trainfs", row, 2) for row in COLD_READS),
    *(Target(NETWORK, row, 1.5) for row in COLD_READS),
    Target("trainfs", "rand_read_128k_x4", 2.5),
    Target("trainfs", "rand_read_4k_qd1", 3),
    Target("trainfs", "small_epoch1_cold_client", 4),
    Target("trainfs", "small_epoch2_warm_client", 1),
    Target("trainfs", "seq_read_1_warm_client", 1),
    Target("trainfs", "seq_read_1_warm_client", 0.7, "local"),
    Target("trainfs", "create_empty_x4", 2),
    Target("trainfs", "unlink_x4", 2),
    Target("trainfs", "small_create_write_100k", 2),
    Target("trainfs", "stat_1_cold_client", 3),
    Target("trainfs", "ls_l_10k_cold_client", 1.5),
    Target("trainfs", "readdir_10k_cold_client", 1),
    Target("trainfs", "seq_write_fsync", 1),
    Target("trainfs", "seq_write_fsync", 0.9, "local"),
    Target(NETWORK, "cpu_per_gb_read", 1),
    *(Target("trainfs-3-copies", row, 0.9, "trainfs-1-copy") for row in COLD_READS),
    *(
        Target("trainfs-3-copies", row, 1, f"{peer}-3-copies")
        for row in ("seq_write_fsync", "small_create_write_100k")
        for peer in ("glusterfs", "moosefs")
    ),
    *(
        Target(system, "mmap_read_cold_client", 0.5, system, "plain_read_cold_client")
        for system in ("trainfs", NETWORK)
    ),
)

Line = tuple[str, float, list[float | None]]  # the name, the bound, and the value of each system


def verdict(met: bool) -> str:
    return "met" if met else "missed"


def judged(title: str, bound_name: str, systems: list[str], lines: list[Line]) -> str:
    """Returns a table without the lines that were not measured. `bound_name` is "floor" or "limit"."""

    def cells(value: float | None, bound: float) -> list[str]:
        if value is None:
            return ["", ""]
        return [format_ratio(value), verdict(value >= bound if bound_name == "floor" else value <= bound)]

    body = [
        [name, f"{bound:g}", *(cell for value in values for cell in cells(value, bound))]
        for name, bound, values in lines
        if any(value is not None for value in values)
    ]
    return markdown([title, bound_name, *(head for system in systems for head in (system, ""))], body)


def measured(results: Results, *systems: str) -> list[str]:
    return [system for system in systems if system in results.systems()]


def training_mean(results: Results, system: str) -> float | None:
    """Returns the geometric mean of the ratios to the best peer, if all training rows were measured."""
    each = [value for row in rows.TRAINING if (value := ratio(results, row, system))]
    return statistics.geometric_mean(each) if len(each) == len(rows.TRAINING) else None


def floor_lines(results: Results, floors: dict[str, float], systems: list[str]) -> list[Line]:
    return [(row, floor, [ratio(results, row, system) for system in systems]) for row, floor in floors.items()]


def default_floors(results: Results) -> str:
    systems = measured(results, NETWORK)
    means = [training_mean(results, system) for system in systems]
    lines = [*floor_lines(results, FLOORS, systems), ("geometric mean of training rows", TRAINING_MEAN_FLOOR, means)]
    return judged("ratio to the best peer", "floor", systems, lines)


def async_floors(results: Results) -> str:
    systems = measured(results, ASYNC)
    return judged("ratio to the best peer", "floor", systems, floor_lines(results, ASYNC_FLOORS, systems))


def fetch_limits(results: Results) -> str:
    def fetched(system: str, passes: tuple[str, ...]) -> float | None:
        each = [results.count(system, row, "fetched_bytes", "used_bytes") for row in passes]
        return sum(map(sum, each)) if all(each) else None

    systems = measured(results, NETWORK)
    lines = [
        (" + ".join(passes), limit, [fetched(system, passes) for system in systems])
        for passes, limit in FETCH_LIMITS.items()
    ]
    return judged("bytes fetched in all epochs : bytes used in one", "limit", systems, lines)


def targets(results: Results) -> str:
    body = [
        [row, f"{system} : {other_row or other}", format_ratio(value), f"{least:g}", verdict(value >= least)]
        for system, row, least, other, other_row in TARGETS
        if (value := ratio(results, row, system, other, other_row))
    ]
    return markdown(["", "of", "ratio", "target", ""], body)
